/**
 * Knows which kept ledgers lack their agreed outputs, which hold the answers and the events. A node gets such holes when
 * it copies a state instead of executing ledgers, as after a join or an absence.
 *
 * Nothing about holes is stored. After each start, the store's keys are compared with its index of the headers, so the
 * holes that a crash, a repair, a restore or an older release has left are all found in the same way. Outputs that
 * the scrub has found damaged and could not repair are holes too.
 */

import type { Logger } from 'pino'
import { BackgroundTask } from '../../../base/util/background-task.ts'
import { pause, restAfter } from '../../../base/util/pause.ts'
import {
  BLOCK_LEDGERS,
  blockEndOf,
  blockOf,
  countLedgers,
  type Hole,
  KEPT_MIN,
  type LedgerStore,
  LedgerStoreError
} from '../../../storage/ledger/index.ts'

const POLL_MS = 1000
const AFTER_FAULT_MS = 60_000
/** After this long, outputs no longer count as awaited, so that a script that waits for them ends. */
const AWAITED_MS = 600_000
/** Work on the history rests longer while users wait. */
export const backgroundRest = (isBusy: boolean) => ({ factor: isBusy ? 4 : 1 })

export interface HolesOptions {
  ledgers: LedgerStore
  backlog: { readonly next: number | null; readonly isBehind: boolean }
  users: { readonly isBusy: boolean }
  log: Logger
}

/** Repeats `step` until the stop. An old file that cannot be read must not stop a node that can still vote. */
export async function repeatDespiteFaults(step: () => Promise<void>, signal: AbortSignal, log: Logger): Promise<void> {
  while (!signal.aborted) {
    try {
      await step()
    } catch (error) {
      if (!(error instanceof LedgerStoreError)) throw error
      if (!signal.aborted) log.warn(`the old history cannot be checked or stored now: ${error.message}`)
      await pause(AFTER_FAULT_MS, signal)
    }
  }
}

export class Holes extends BackgroundTask {
  /** When a hole was last found, or outputs last arrived in one. */
  changedAtMs = performance.now()
  readonly #options: HolesOptions
  /** Only blocks with holes are listed. */
  readonly #byBlock = new Map<number, Hole[]>()
  /** The blocks that must be checked again. */
  readonly #stale = new Set<number>()
  readonly #damaged = new Set<number>()
  #list: Hole[] | null = null
  #checkedUntil = 0
  /** The ledgers before this one have been prepended since, and are not checked yet. */
  #checkedFrom: number
  /** The last step has ended near the tip. */
  #wasLevel = false

  constructor(options: HolesOptions) {
    super()
    this.#options = options
    this.#checkedFrom = options.ledgers.first()
    options.ledgers.onOutputs = (seq) => this.#noteFilled(seq)
  }

  /** The holes up to `checkedUntil`, in ascending order. One that is filled or pruned stays listed for a moment. */
  get list(): readonly Hole[] {
    this.#list ??= [...this.#byBlock.values()].flat().sort((a, b) => a.first - b.first)
    return this.#list
  }

  /** False once no outputs have arrived for so long that nobody may have them. */
  get areExpected(): boolean {
    return performance.now() - this.changedAtMs < AWAITED_MS
  }

  get checkedUntil(): number {
    const { ledgers } = this.#options
    const next = ledgers.settledRanges(this.#checkedUntil + 1)[0]?.first ?? ledgers.first()
    return Math.max(this.#checkedUntil, next - 1)
  }

  /** The list lacks no hole up to this ledger. */
  get knownUntil(): number {
    return this.#prepended > 0 ? Math.min(this.checkedUntil, this.#options.ledgers.first() - 1) : this.checkedUntil
  }

  get #prepended(): number {
    return Math.max(0, this.#checkedFrom - this.#options.ledgers.first())
  }

  /** The number of ledgers below the tip that are not checked yet. */
  get unchecked(): number {
    return this.#prepended + countLedgers(this.#options.ledgers.settledRanges(this.#checkedUntil + 1))
  }

  /** True if more is unchecked than the ledgers that a busy network closes between two steps. */
  get hasMuchUnchecked(): boolean {
    return this.#prepended > 0 || this.unchecked > (this.#wasLevel ? BLOCK_LEDGERS : KEPT_MIN)
  }

  /** The outputs of later ledgers are not agreed yet, or the executor will still store them. */
  get #passed(): number {
    const { ledgers, backlog } = this.#options
    return Math.min(backlog.next ?? 0, ledgers.tip().seq) - 1
  }

  noteDamaged(seq: number): void {
    this.#damaged.add(seq)
    this.#stale.add(blockOf(seq))
  }

  /** Call this when a ledger's outputs may no longer be missing. */
  checkAgain(seq: number): void {
    this.#damaged.delete(seq)
    this.#stale.add(blockOf(seq))
  }

  #noteFilled(seq: number): void {
    this.checkAgain(seq)
    const holes = this.#byBlock.get(blockOf(seq))
    if (holes?.some(({ first, last }) => first <= seq && seq <= last)) this.changedAtMs = performance.now()
  }

  protected run(): Promise<void> {
    return repeatDespiteFaults(() => this.#step(), this.signal, this.#options.log)
  }

  async #step(): Promise<void> {
    const startMs = performance.now()
    await this.#checkStale()
    await this.#checkPrepended()
    const hasMore = (await this.#checkNext()) || this.#prepended > 0
    this.#wasLevel = this.unchecked <= KEPT_MIN
    const restMs = restAfter(performance.now() - startMs, backgroundRest(this.#options.users.isBusy))
    await pause(hasMore ? Math.min(restMs, POLL_MS) : POLL_MS, this.signal)
  }

  async #checkStale(): Promise<void> {
    for (const { first } of this.list) {
      if (first >= this.#options.ledgers.oldest()) break
      this.checkAgain(first)
    }
    for (const block of [...this.#stale]) {
      this.#stale.delete(block)
      const first = block * BLOCK_LEDGERS
      if (!this.#byBlock.has(block) && this.#damaged.size === 0) continue
      await this.#check(first, Math.min(blockEndOf(first), this.checkedUntil)).catch((error: unknown) => {
        this.#stale.add(block)
        throw error
      })
    }
  }

  /** Checks the newest block that has such ledgers. */
  async #checkPrepended(): Promise<void> {
    const start = blockOf(this.#checkedFrom - 1) * BLOCK_LEDGERS
    const from = Math.max(start, this.#options.ledgers.first())
    if (this.#prepended > 0) {
      const holes = await this.#check(start, Math.min(blockEndOf(start), this.checkedUntil))
      if (holes.length > 0) this.changedAtMs = performance.now()
    }
    this.#checkedFrom = from
  }

  /** Checks up to the end of a block. Returns true if more ledgers were waiting. */
  async #checkNext(): Promise<boolean> {
    const passed = this.#passed
    const next = this.checkedUntil + 1
    const last = Math.min(blockEndOf(next), passed)
    if (last < next) return false
    // A hole may go on in the new ledgers.
    const holes = await this.#check(this.#byBlock.get(blockOf(next))?.[0]?.first ?? next, last)
    if (holes.some((hole) => hole.last >= next)) this.changedAtMs = performance.now()
    this.#checkedUntil = last
    return last < passed
  }

  /** Replaces the holes of one block by those in this part of it. */
  async #check(first: number, last: number): Promise<Hole[]> {
    const { ledgers } = this.#options
    const holes: Hole[] = []
    for (const range of ledgers.settledRanges(first, last))
      holes.push(...(await ledgers.activity.findHoles(range, this.#damaged)))
    // An operator may discard the last other copy once a hole is no longer reported.
    if (holes.length === 0 && this.#byBlock.has(blockOf(first))) await ledgers.sync()
    if (holes.length > 0) this.#byBlock.set(blockOf(first), holes)
    if (holes.length > 0 || this.#byBlock.delete(blockOf(first))) this.#list = null
    return holes
  }
}
