import type { Ledger } from '../../model/index.js'
import { pause } from '../pause.js'

/** Ledgers beyond this many are read back from the store when their turn comes. */
const LEDGERS_IN_MEMORY = 16
/** A healthy node has the ledger that it executes, and one that has closed meanwhile. */
export const USUAL_BACKLOG = 2
/** A network is often this many ledgers ahead of a node. */
const FEW_LEDGERS = 16
/** Copying the state is quicker than a replay that takes longer than this, for many ledgers and for few. */
const REPLAY_MAX_MS = 2000
const REPLAY_FEW_MAX_MS = 20_000
/** A node that stays behind this long executes no faster than its network, and would never catch up. */
const BEHIND_MAX_MS = 15_000
const FIRST_ESTIMATE_MS = 20

/** Missed ledgers take priority over executions for this long after a start. The limit is short because peers can lie. */
const RETURN_MS = 5000
const RETURN_POLL_MS = 25
/** A pause this long between fetched ledgers shows a false claim or a slow link. */
const RETURN_STALL_MS = 1500
/** A copy waits for missed ledgers while they arrive faster than a network closes them. */
const ARRIVAL_POLL_MS = 250
const ARRIVALS_MIN = 16
const ARRIVAL_WAIT_MAX_MS = 120_000

/** The closed ledgers that wait for their execution, and how long they will take. All times are by performance.now(). */
export class Backlog {
  readonly #catchUp: { readonly target: number }
  readonly #signal: AbortSignal
  readonly #recent = new Map<number, Ledger>()
  #next: number | null = null
  #newest = 0
  /** The moving average of what one ledger takes. */
  #executionMs = FIRST_ESTIMATE_MS
  #behindSinceMs: number | null = null
  #startedMs: number | null = null
  #returnsUntilMs = 0

  /** @param catchUp knows the newest ledger that peers claim, truly or not */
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
    return Math.max(this.size * this.#executionMs, runningMs)
  }

  startAt(next: number, newest: number): void {
    this.#next = next
    this.#newest = Math.max(newest, this.#newest)
    this.#returnsUntilMs = performance.now() + RETURN_MS
  }

  add(ledger: Ledger): void {
    this.#newest = ledger.header.seq
    if (this.size > 0 && this.size <= LEDGERS_IN_MEMORY) this.#recent.set(this.#newest, ledger)
  }

  /** @returns undefined when the ledger must be read from the store */
  take(seq: number): Ledger | undefined {
    const ledger = this.#recent.get(seq)
    this.#recent.delete(seq)
    return ledger
  }

  began(): void {
    this.#startedMs = performance.now()
  }

  executed(seq: number): void {
    if (this.#startedMs !== null) this.#executionMs += (performance.now() - this.#startedMs - this.#executionMs) / 8
    this.#startedMs = null
    this.#next = seq + 1
  }

  skipTo(seq: number): void {
    this.#next = seq
    this.#behindSinceMs = null
    for (const old of this.#recent.keys()) if (old < seq) this.#recent.delete(old)
  }

  /** True when copying the newest state beats executing the backlog. The executor asks before each ledger. */
  isTooLong(): boolean {
    const nowMs = performance.now()
    if (this.size <= USUAL_BACKLOG) this.#behindSinceMs = null
    else this.#behindSinceMs ??= nowMs
    const maxMs = this.size > FEW_LEDGERS ? REPLAY_MAX_MS : REPLAY_FEW_MAX_MS
    return this.size * this.#executionMs > maxMs || nowMs - (this.#behindSinceMs ?? nowMs) > BEHIND_MAX_MS
  }

  /** Leaves the processor to the catch-up after a start, because a validator needs only the ledgers to vote. */
  async yieldToCatchUp(): Promise<void> {
    let newest = this.#newest
    let arrivedMs = performance.now()
    while (!this.#signal.aborted && this.#catchUp.target > this.#newest + USUAL_BACKLOG) {
      const nowMs = performance.now()
      if (this.#newest > newest) arrivedMs = nowMs
      newest = this.#newest
      if (nowMs - arrivedMs > RETURN_STALL_MS) this.#returnsUntilMs = 0
      if (nowMs > this.#returnsUntilMs) return
      await pause(RETURN_POLL_MS, this.#signal)
    }
  }

  /** Waits for missed ledgers before a copy, because a state that is copied earlier would be stale at once. */
  async awaitMissedLedgers(): Promise<void> {
    const endMs = performance.now() + ARRIVAL_WAIT_MAX_MS
    while (!this.#signal.aborted && performance.now() < endMs) {
      const before = this.#newest
      if (this.#catchUp.target <= before + FEW_LEDGERS) return
      await pause(ARRIVAL_POLL_MS, this.#signal)
      if (this.#newest - before < ARRIVALS_MIN) return
    }
  }
}
