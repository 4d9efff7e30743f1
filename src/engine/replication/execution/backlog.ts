/**
 * The queue of closed ledgers that the executor has not run yet. Consensus needs only the ledgers, so execution can
 * fall behind, for example after a restart.
 *
 * The backlog keeps a few ledgers in memory, and times each execution. `copyLimitOf` uses these times to decide
 * whether copying a newer state from peers would be quicker than executing the rest.
 */

import type { Hash, Ledger } from '../../../base/model/index.js'
import { BoundedMap } from '../../../base/util/collections/index.js'
import { pause } from '../../../base/util/pause.js'
import { USUAL_BACKLOG } from '../../api/status.js'
import {
  afterAbortedCopy,
  afterCopy,
  afterExecution,
  afterRefusal,
  atBacklog,
  type Conditions,
  copyLimitOf,
  FEW_LEDGERS,
  type Moment,
  UNMEASURED
} from './copy-or-replay.js'

/** Ledgers beyond this many are read back from the store when their turn comes. */
const LEDGERS_IN_MEMORY = 16
const ROOTS_IN_MEMORY = 256

/** Missed ledgers take priority over executions for this long after a start. The limit is short because peers can lie. */
const CATCH_UP_FIRST_MS = 5000
const CATCH_UP_POLL_MS = 25
/** A pause this long between fetched ledgers shows a false claim or a slow link. */
const CATCH_UP_STALL_MS = 1500
/** A copy waits for missed ledgers while they arrive faster than a network closes them. */
const ARRIVAL_POLL_MS = 250
const ARRIVALS_MIN = 16
/** Far behind, ledgers arrive in bursts. A burst pays for a pause at that rate, of up to one request's 256 ledgers. */
const BURST_PAUSE_MAX_MS = 4000
const ARRIVAL_WAIT_MAX_MS = 120_000
/** Node.js fires a longer timer immediately. */
const TIMER_MAX_MS = 2 ** 31 - 1

/** All times in this class come from performance.now(). */
export class Backlog {
  /** The agreed state roots of the newest ledgers, so that a long catch-up need not read each header back. */
  readonly roots = new BoundedMap<number, Hash>(ROOTS_IN_MEMORY)
  readonly #catchUp: { readonly target: number }
  readonly #signal: AbortSignal
  readonly #recent = new Map<number, Ledger>()
  #measured = UNMEASURED
  #next: number | null = null
  #newest = 0
  #startedMs: number | null = null
  #startedSeq: number | null = null
  #catchUpFirstUntilMs = 0
  #nextBurstByMs = 0

  /** @param catchUp knows the newest ledger that any peer claims to have, which may be a lie */
  constructor(catchUp: { readonly target: number }, signal: AbortSignal) {
    this.#catchUp = catchUp
    this.#signal = signal
  }

  /** The ledger to execute next; null until `startAt`. */
  get next(): number | null {
    return this.#next
  }
  get newest(): number {
    return this.#newest
  }
  get size(): number {
    return this.#next === null ? 0 : this.#newest - this.#next + 1
  }
  /** True while a ledger is settled or executed. */
  get isExecuting(): boolean {
    return this.#startedMs !== null
  }
  /** The time that the backlog will take; 0 while it is no longer than usual. */
  get lagMs(): number {
    if (this.size <= USUAL_BACKLOG) return 0
    const runningMs = this.#startedMs === null ? 0 : performance.now() - this.#startedMs
    return Math.max(this.size * this.#measured.executionMs, runningMs)
  }

  startAt(next: number, newest: number): void {
    this.#next = next
    this.#newest = Math.max(newest, this.#newest)
    this.#catchUpFirstUntilMs = performance.now() + CATCH_UP_FIRST_MS
  }

  add(ledger: Ledger): void {
    this.#newest = ledger.header.seq
    const nowMs = performance.now()
    const earnedMs = Math.max(0, this.#nextBurstByMs - nowMs) + ARRIVAL_POLL_MS / ARRIVALS_MIN
    this.#nextBurstByMs = nowMs + Math.min(earnedMs, BURST_PAUSE_MAX_MS)
    this.roots.set(this.#newest, ledger.header.result.stateRoot)
    if (this.size > 0 && this.size <= LEDGERS_IN_MEMORY) this.#recent.set(this.#newest, ledger)
  }

  /** @returns undefined when the ledger must be read from the store */
  take(seq: number): Ledger | undefined {
    const ledger = this.#recent.get(seq)
    this.#recent.delete(seq)
    return ledger
  }

  began(): void {
    // A ledger that has to be tried again, as when its program is missing, makes a replay cost that much more.
    if (this.#startedSeq === this.#next) this.#measure({})
    this.#startedSeq = this.#next
    this.#startedMs = performance.now()
  }

  executed(seq: number, conditions: Conditions = {}): void {
    this.#measure(conditions)
    this.#startedMs = null
    this.#next = seq + 1
  }

  skipTo(seq: number): void {
    this.#next = seq
    for (const old of this.#recent.keys()) if (old < seq) this.#recent.delete(old)
  }

  /** True when a copy of the newest state may beat executing the backlog. The executor asks before each ledger. */
  isTooLong(): boolean {
    return this.#findCopyLimit() !== null
  }

  /**
   * Tries to copy the state, with the estimated time for executing the backlog as its time limit.
   *
   * @param copy stops when its signal is aborted, and returns whether it has advanced the backlog
   */
  async tryCopy(copy: (signal: AbortSignal) => Promise<boolean>): Promise<boolean> {
    await this.#awaitMissedLedgers()
    const from = this.#next ?? 0
    const startMs = performance.now()
    const limitMs = this.#findCopyLimit()
    if (limitMs === null) return false
    const limit = new AbortController()
    const timer = setTimeout(() => limit.abort(), Math.min(limitMs, TIMER_MAX_MS))
    const isCopied = await copy(AbortSignal.any([this.#signal, limit.signal])).finally(() => clearTimeout(timer))
    if (isCopied) this.#measured = afterCopy(this.#measured, (this.#next ?? 0) - from, performance.now() - startMs)
    else if (limit.signal.aborted) this.#measured = afterAbortedCopy(this.#measured, limitMs, this.#moment)
    else this.#measured = afterRefusal(this.#measured)
    return isCopied
  }

  /** Leaves the processor to the catch-up after a start, because a validator needs only the ledgers to vote. */
  async yieldToCatchUp(): Promise<void> {
    let newest = this.#newest
    let arrivedMs = performance.now()
    while (!this.#signal.aborted && this.#catchUp.target > this.#newest + USUAL_BACKLOG) {
      const nowMs = performance.now()
      if (this.#newest > newest) arrivedMs = nowMs
      newest = this.#newest
      if (nowMs - arrivedMs > CATCH_UP_STALL_MS) this.#catchUpFirstUntilMs = 0
      if (nowMs > this.#catchUpFirstUntilMs) return
      await pause(CATCH_UP_POLL_MS, this.#signal)
    }
  }

  get #moment(): Moment {
    return { size: this.size, nowMs: performance.now() }
  }

  #findCopyLimit(): number | null {
    this.#measured = atBacklog(this.#measured, this.#moment)
    return copyLimitOf(this.#measured, this.#moment)
  }

  #measure(conditions: Conditions): void {
    if (this.#startedMs === null) return
    this.#measured = afterExecution(this.#measured, performance.now() - this.#startedMs, conditions, this.#moment)
  }

  /** Waits for missed ledgers before a copy, because a state that is copied earlier would already be stale. */
  async #awaitMissedLedgers(): Promise<void> {
    const endMs = performance.now() + ARRIVAL_WAIT_MAX_MS
    while (!this.#signal.aborted && performance.now() < endMs) {
      const [before, nextBurstByMs] = [this.#newest, this.#nextBurstByMs]
      if (this.#catchUp.target <= before + FEW_LEDGERS) return
      await pause(ARRIVAL_POLL_MS, this.#signal)
      if (this.#newest - before < ARRIVALS_MIN && performance.now() > nextBurstByMs) return
    }
  }
}
