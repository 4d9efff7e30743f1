/**
 * Handles late writes: data that a server saves by a timer, after it has responded and gone quiet. Only a write within
 * its own ledger is as safe as the response, so the ledger's end waits for it. Nobody can see that a timer is going to
 * save, and so the wait follows these signs:
 *
 * - The option `linger` sets the least wait. Without it, that is a second, and only after a sign.
 * - A request is traceless if it has an unsafe method and succeeds, but has written nothing except logs.
 * - If the server is known to save late, by `linger` or because it has done so, a ledger with a traceless request goes
 *   on waiting until the write comes. A `linger` that is too short then loses nothing.
 *
 * Logins and searches may be traceless too, so fruitless waits are limited for each start of the server. A write that
 * still comes too late is protected by late-copy.ts.
 */

import { fileClock, nextFileTime } from '../changes.js'
import { type AdapterOptions, LINGER_MS_MAX } from '../options.js'
import { warnOperator } from '../program.js'
import { world } from '../world.js'
import { type HttpRequest, isSafe } from './message.js'

const GUESS_MS = 1000
/** How much longer a ledger waits for the write of a server that is known to save late. */
const OVERTIME_MS = 5000
/** The limits on fruitless waiting, for one route and in total. */
const IN_VAIN_MS_MAX = { route: 2 * GUESS_MS, all: 16 * GUESS_MS }
const POLL_MS = 50
const ROUTES_MAX = 256

const REMEDY = 'run `hp-p2p check`, and set the option `linger` or `shutdown` in "adapteroptions" of contract.json'

interface Writes {
  /** Returns a path of the state, other than a log, that was written at this time or later. */
  findDataSince(timeNs: bigint): string | null
  /** Brings into the state what has been saved beside the code. */
  collect(): Promise<unknown>
}

export const isAcknowledged = ({ method }: HttpRequest, status: number): boolean => !isSafe(method) && status < 400

const routeOf = ({ method, target }: HttpRequest): string => `${method} ${/^\/[^/?\d]*/.exec(target)?.[0]}`

/** A folder alone also changes when a job opens or closes a database, or makes a local file. */
const isSave = (path: string): boolean => !path.endsWith('/')

export class LateWrites {
  /** The routes at which a request has been saved at once. */
  readonly #prompt = new Set<string>()
  readonly #inVainMs = new Map<string, number>()
  #allInVainMs = 0
  /** The routes of this ledger's traceless requests that are worth a wait. */
  readonly #traceless = new Set<string>()
  #hasAcknowledged = false
  /** True once the server has written a file later than `linger`. */
  hasSavedLate = false
  /** True from a traceless request until the next late write. */
  mayHoldUnsaved = false

  constructor(
    private readonly options: AdapterOptions,
    private readonly writes: Writes
  ) {}

  /**
   * True if this request may well be traceless. An earlier write in the same tick of the files' clock must then not pass
   * for its own, on some nodes only. Waiting for the next tick takes milliseconds, which the other requests are spared.
   */
  isInDoubt(request: HttpRequest): boolean {
    if (isSafe(request.method) || !this.#isWatching) return false
    const route = routeOf(request)
    return this.#isOpen(route) && (this.#savesLate || !this.#prompt.has(route))
  }

  /** Records a response. Call it once the server is quiet. */
  noteResponse(request: HttpRequest, status: number, beganNs: bigint): void {
    if (!isAcknowledged(request, status)) return
    this.#hasAcknowledged = true
    const route = routeOf(request)
    const isOpen = this.#isOpen(route)
    // The search may walk the whole state.
    if (!this.#isWatching || (isOpen ? this.#traceless.has(route) : this.mayHoldUnsaved)) return
    if (this.writes.findDataSince(beganNs) === null) {
      this.mayHoldUnsaved = true
      if (isOpen) this.#traceless.add(route)
    } else if (this.#prompt.size < ROUTES_MAX) this.#prompt.add(route)
  }

  /** Waits after a ledger's last request. */
  async linger(): Promise<void> {
    const { linger, timeout } = this.options
    if (this.#traceless.size === 0) {
      if (linger !== undefined) return await world.pass(linger)
      if (!this.#hasAcknowledged || !this.hasSavedLate) return
    }
    // File times decide whether a request is traceless and whether a write is late, and they can differ between nodes.
    world.noteGuess()
    if (this.#traceless.size === 0) return await world.pass(GUESS_MS)
    const leastMs = linger ?? GUESS_MS
    const overtimeMs = this.#savesLate ? Math.min(OVERTIME_MS, 1000 * timeout, LINGER_MS_MAX - leastMs) : 0
    const late = await this.#watch(leastMs, leastMs + overtimeMs)
    if (late === null) return this.#noteInVain(leastMs + overtimeMs - (linger ?? 0))
    if (!this.hasSavedLate && late.afterMs > (linger ?? 0))
      warnOperator(
        `the server wrote ${late.path} ${late.afterMs} ms after its response. That write is kept, but a later one may be lost: ${REMEDY}`
      )
    this.hasSavedLate ||= late.afterMs > (linger ?? 0) && isSave(late.path)
    this.mayHoldUnsaved = false
  }

  endLedger(): void {
    this.#hasAcknowledged = false
    this.#traceless.clear()
  }

  /** Warns of a write that came after its ledger had ended. */
  noteOverdue(path: string, when: string): void {
    warnOperator(`the server wrote ${path} ${when}. Such a write can be lost, or make the nodes differ: ${REMEDY}`)
    if (!isSave(path)) return
    // The earlier waits were only too short.
    if (!this.hasSavedLate) {
      this.#inVainMs.clear()
      this.#allInVainMs = 0
    }
    this.hasSavedLate = true
    this.mayHoldUnsaved = false
  }

  get #isWatching(): boolean {
    return this.options.linger !== 0 && !this.options.shutdown
  }

  /** True if the server is known to save by a timer. */
  get #savesLate(): boolean {
    return this.options.linger !== undefined || this.hasSavedLate
  }

  #isOpen(route: string): boolean {
    return (this.#inVainMs.get(route) ?? 0) < IN_VAIN_MS_MAX.route && this.#allInVainMs < IN_VAIN_MS_MAX.all
  }

  #noteInVain(ms: number): void {
    for (const route of this.#traceless) this.#inVainMs.set(route, (this.#inVainMs.get(route) ?? 0) + ms)
    this.#allInVainMs += ms
  }

  /** Lets `leastMs` pass, and then up to `mostMs` until a save has come and ended. Returns its last write. */
  async #watch(leastMs: number, mostMs: number): Promise<{ path: string; afterMs: number } | null> {
    let sinceNs = await nextFileTime()
    let afterMs = 0
    let late: { path: string; afterMs: number } | null = null
    for (let stepMs = this.options.linger ?? POLL_MS; ; stepMs = POLL_MS) {
      await world.pass(stepMs)
      await this.writes.collect()
      afterMs += stepMs
      const path = this.writes.findDataSince(sinceNs)
      // The timers stand still until the next step, which waits for longer than a tick of this clock.
      sinceNs = fileClock() + (world.isLogical ? 1n : 0n)
      if (path !== null) late = { path, afterMs }
      const isSaved = late !== null && (path === null || afterMs <= leastMs)
      if (afterMs >= (isSaved ? leastMs : mostMs)) return late
    }
  }
}
