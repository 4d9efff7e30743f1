/**
 * Waits for late writes: data that a server saves by a timer, after it has responded and gone quiet. Only a write within
 * its own ledger is as safe as the response. So a ledger's end waits for `linger`, and then for up to `overtime` if a
 * request with an unsafe method has succeeded without writing data. Once the server has saved later than that, a learned
 * wait takes the place of `linger` (learned-wait.ts).
 *
 * late-plan.ts chooses the wait. `overtime` is left out if the tracer sees no timer that could end within it. `linger` and
 * the learned wait never are, as it does not see every cause of a save.
 */

import { fileClock, nextFileTime } from '../changes.js'
import { type AdapterOptions, overtimeOf } from '../options.js'
import { warnOperator } from '../program.js'
import { world } from '../world.js'
import { type LedgerState, type Measurement, POLL_MS, planWait, type WaitPlan, type Watch } from './late-plan.js'
import type { LearnedWait } from './learned-wait.js'
import { type HttpRequest, isSafe, SAVES_LATE } from './message.js'

const REMEDY = 'run `hp-p2p check`, and set the option `linger` or `shutdown` in "adapteroptions" of contract.json'

interface Writes {
  /** Returns a path of the state, other than a log, that was written at this time or later. */
  findDataSince(timeNs: bigint): string | null
  /** Brings into the state what has been saved beside the code. */
  collect(): Promise<unknown>
}

interface LateWrite {
  path: string
  afterMs: number
}

const mustSave = ({ method, headers }: HttpRequest): boolean =>
  !isSafe(method) || headers.some(([name]) => name === SAVES_LATE[0])

export const isAcknowledged = (request: HttpRequest, status: number): boolean => mustSave(request) && status < 400

export class LateWrites {
  #ledger: LedgerState = 'idle'
  /** True once the server has written a file later than `linger`. Only its shutdown goes by this. */
  hasSavedLate = false
  /** The same, from a wait in vain until the next late write. */
  mayHoldUnsaved = false

  constructor(
    private readonly options: AdapterOptions,
    private readonly writes: Writes,
    private readonly learned: Pick<LearnedWait, 'ms' | 'noteLateWrite' | 'takeSigns' | 'measure'>
  ) {}

  /** True if the wait depends on whether this request writes. An earlier write must then not pass for its own. */
  dependsOn(request: HttpRequest): boolean {
    return mustSave(request) && this.#ledger !== 'unsaved' && overtimeOf(this.options) > 0
  }

  /** Records a response. Call it once the server is quiet. */
  noteResponse(request: HttpRequest, status: number, beganNs: bigint): void {
    if (this.#ledger === 'idle') this.#ledger = 'answered'
    if (this.dependsOn(request) && isAcknowledged(request, status) && this.writes.findDataSince(beganNs) === null)
      this.#ledger = 'unsaved'
  }

  /** Waits after a ledger's last request. */
  async linger(): Promise<void> {
    const plan = planWait({
      ledger: this.#ledger,
      lingerMs: this.options.linger,
      overtimeMs: overtimeOf(this.options),
      learnedMs: this.learned.ms,
      isMeasurementDue: this.#ledger !== 'idle' && this.learned.takeSigns()
    })
    await this.#carryOut(plan)
  }

  endLedger(): void {
    this.#ledger = 'idle'
  }

  /** Warns of a write that `linger` does not cover. The node knows these words (src/contract/run/late-write-warning.ts). */
  noteOverdue(path: string, when: string): void {
    warnOperator(`the server wrote ${path} ${when}. Such a write can be lost, or make the nodes differ: ${REMEDY}`)
    // A folder alone also changes when a job opens or closes a database, or makes a local file.
    if (path.endsWith('/')) return
    this.learned.noteLateWrite(path)
    this.hasSavedLate = true
    this.mayHoldUnsaved = false
  }

  async #carryOut(plan: WaitPlan): Promise<void> {
    if (plan.kind === 'none') return
    if (plan.kind === 'fixed') return await world.pass(plan.knownMs)
    // The times of files decide on the other waits, and they can differ between nodes.
    world.noteGuess()
    await (plan.kind === 'measure' ? this.#measure(plan) : this.#watch(plan))
  }

  async #measure({ knownMs, leastMs }: Measurement): Promise<void> {
    const leftMs = leastMs - (await this.learned.measure(knownMs))
    this.mayHoldUnsaved ||= this.#ledger === 'unsaved'
    if (leftMs > 0) await world.pass(leftMs)
  }

  async #watch(plan: Watch): Promise<void> {
    const sinceNs = await nextFileTime()
    const firstMs = world.findFirstTimer(plan.horizonMs)
    this.mayHoldUnsaved = true
    if (firstMs === null) {
      await this.writes.collect()
      if (this.writes.findDataSince(sinceNs) === null) return await this.#carryOut(plan.withoutTimer)
    }
    const late = await this.#poll(plan, sinceNs, firstMs ?? 0)
    if (late === null)
      return console.error(`[adapter] Note: no save came in ${plan.mostMs} ms. The option "overtime" sets that wait.`)
    this.mayHoldUnsaved = false
    if (late.afterMs <= plan.knownMs) return
    if (!this.hasSavedLate) this.noteOverdue(late.path, `${late.afterMs} ms after its response`)
    else if (!late.path.endsWith('/')) this.learned.noteLateWrite(late.path)
  }

  /**
   * Lets the plan's time pass in steps, and returns the last write in it.
   *
   * @param firstMs the time of the first timer, which passes in any case
   */
  async #poll({ firstStepMs, leastMs, mostMs }: Watch, beganNs: bigint, firstMs: number): Promise<LateWrite | null> {
    let sinceNs = beganNs
    let afterMs = 0
    let late: LateWrite | null = null
    for (let stepMs = firstStepMs; ; stepMs = POLL_MS) {
      await world.pass(stepMs)
      afterMs += stepMs
      if (afterMs < firstMs) continue
      await this.writes.collect()
      const path = this.writes.findDataSince(sinceNs)
      // The timers stand still until the next step, which waits for longer than a tick of this clock.
      sinceNs = fileClock() + (world.isLogical ? 1n : 0n)
      if (path !== null) late = { path, afterMs }
      const isSaved = late !== null && (path === null || afterMs <= leastMs)
      if (afterMs >= (isSaved ? leastMs : mostMs)) return late
    }
  }
}
