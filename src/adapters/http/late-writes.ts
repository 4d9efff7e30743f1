/**
 * Handles late writes: data that a server saves by a timer, after it has responded and gone quiet. Such a write must
 * happen before the ledger ends, or it can be lost or differ between nodes.
 *
 * The option `linger` sets a fixed wait. Without it, the adapter guesses. A request is traceless if it has an unsafe
 * method and succeeds, but has written nothing. After such a request, the end of the ledger waits for a second. If two
 * such waits on a route see no write, the adapter stops waiting on that route until it restarts. Once it has seen a
 * late write, it waits in every ledger that has a successful unsafe request.
 */

import { fileClock } from '../changes.js'
import type { AdapterOptions } from '../options.js'
import { warnOperator } from '../program.js'
import { SURVEY_MS } from '../survey.js'
import { world } from '../world.js'
import { type HttpRequest, isSafe } from './message.js'

/** Without the option `linger`, a ledger waits this long if a request was acknowledged and has written nothing. */
const GUESS_MS = 1000
/** Searches by POST write nothing either. These are the limits on fruitless waits, for one route and in total. */
const IN_VAIN_MAX = { route: 2, all: 16 }
const POLL_MS = 50

const REMEDY = 'run `hp-p2p check`, and set the option `linger` or `shutdown` in "adapteroptions" of contract.json'

export interface LateWrite {
  path: string
  /** Since the last response. */
  afterMs: number
}

interface Writes {
  /** Returns a path of the state that was written at this time or later. */
  findSince(timeNs: bigint): string | null
  /** Brings into the state what has been saved beside the code. */
  collect(): Promise<unknown>
}

export class LateWrites {
  readonly #inVain = new Map<string, number>()
  #allInVain = 0
  /** The routes of this ledger's requests that were acknowledged and have left no trace. */
  readonly #traceless = new Set<string>()
  #hasAcknowledged = false
  #savesLate = false

  constructor(
    private readonly options: AdapterOptions,
    private readonly writes: Writes
  ) {}

  /** True if a request of this ledger was acknowledged, and nothing has been written for it. */
  get hasTraceless(): boolean {
    return this.#traceless.size > 0
  }

  /** Records a response. Call it once the server is quiet. */
  noteResponse({ method, target }: HttpRequest, status: number, beganNs: bigint): void {
    if (isSafe(method) || status >= 400) return
    this.#hasAcknowledged = true
    const route = `${method} ${/^\/[^/?\d]*/.exec(target)?.[0]}`
    const isOpen = (this.#inVain.get(route) ?? 0) < IN_VAIN_MAX.route && this.#allInVain < IN_VAIN_MAX.all
    const isWanted = this.options.survey || (this.options.linger === undefined && !this.options.shutdown)
    if (isWanted && isOpen && !this.#traceless.has(route) && this.writes.findSince(beganNs) === null)
      this.#traceless.add(route)
  }

  /** Waits after a ledger's last request, and returns the last write of that time. */
  async linger(): Promise<LateWrite | null> {
    const { linger, survey } = this.options
    if (!survey && linger !== undefined) return await world.pass(linger).then(() => null)
    const isDue = this.#hasAcknowledged && (survey || this.#savesLate || this.hasTraceless)
    // A survey also looks for ports that open late.
    if (survey && !isDue) await world.pass(SURVEY_MS)
    const late = isDue ? await this.#watch(survey ? Math.max(SURVEY_MS, linger ?? 0) : GUESS_MS) : null
    if (late === null) {
      for (const route of this.#traceless) this.#inVain.set(route, (this.#inVain.get(route) ?? 0) + 1)
      if (this.hasTraceless) this.#allInVain++
      return null
    }
    if (!this.#savesLate)
      warnOperator(
        `the server wrote ${late.path} ${late.afterMs} ms after its response. That write is kept, but a later one may be lost: ${REMEDY}`
      )
    this.#savesLate = true
    this.#traceless.clear()
    return late
  }

  endLedger(): void {
    this.#hasAcknowledged = false
    this.#traceless.clear()
  }

  /** Warns of a write that came after its ledger had ended. */
  noteOverdue(path: string, when: string): void {
    this.#savesLate = true
    warnOperator(`the server wrote ${path} ${when}. Such a write can be lost, or make the nodes differ: ${REMEDY}`)
  }

  async #watch(waitMs: number): Promise<LateWrite | null> {
    const startMs = world.elapsedMs()
    let sinceNs = fileClock() + 1n
    let late: LateWrite | null = null
    while (world.elapsedMs() - startMs < waitMs) {
      await world.pass(POLL_MS)
      await this.writes.collect()
      const nowNs = fileClock()
      const path = this.writes.findSince(sinceNs)
      if (path !== null) late = { path, afterMs: Math.round(world.elapsedMs() - startMs) }
      sinceNs = nowNs
    }
    return late
  }
}
