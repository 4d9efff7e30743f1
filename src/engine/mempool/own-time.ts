/**
 * Estimates the time that this node itself needs for one input: to receive, verify, gossip, store and answer it. With
 * quick requests that exceeds the contract's time, and a queue that counted only the contract would grow without bound.
 *
 * The measure is the active time of the event loop from one ledger to the next, divided by their inputs. Waiting for
 * peers, for the contract or for users thus never counts. Work that no input has caused does count, so a measurement
 * can only be too high. That must not get anybody refused:
 *
 * - A ledger with few inputs shows mostly its fixed costs. It also shows that the node keeps up, and counts as 0.
 * - The lowest of the last few measurements holds, so a stall changes nothing, and a faster machine counts at once.
 * - The estimate is capped, most tightly for quick requests.
 *
 * For example, three ledgers of 1,000 inputs each keep the node active for 1.5 s, 6 s and 1 s. A request of 2 ms then
 * counts as 3 ms.
 */
import { performance } from 'node:perf_hooks'

const INPUTS_MIN = 64
const SAMPLES = 3
/** Other work may keep the node active all the time. Without this cap, it would shrink the ledgers to nothing. */
const OWN_MS_MAX = 10
/**
 * A request that takes the contract less than this counts as at most this long in all, so that a queue of 5 s holds
 * 10,000 of them. A crowd in which each user awaits one answer is no overload, because its queue does not grow.
 */
const QUICK_MS = 0.5
/** Even then the queue lasts at most so many times as long as it should, because an HTTP caller waits only 30 s. */
const STRETCH_MAX = 4

export interface Clocks {
  /** A monotonic clock, in ms. */
  now(): number
  /** A clock that runs only while the event loop does not wait, in ms. */
  active(): number
}

export const eventLoopActiveMs = (): number => performance.eventLoopUtilization().active

export class OwnTime {
  /** The node's own time between the last two ledgers, or 0 if they had few inputs. */
  lastMs = 0
  readonly #clocks: Clocks
  #samplesMs: number[] = Array(SAMPLES).fill(0)
  #inputMs = 0
  #previous: { closedMs: number; activeMs: number; inputs: number } | null = null
  /** What requests have taken in the contract since the previous ledger. */
  #contractMs = 0

  constructor(clocks: Clocks) {
    this.#clocks = clocks
  }

  get isNegligible(): boolean {
    return this.#inputMs === 0
  }

  /** The node's time for one input, however many requests it holds. @param requestMs the contract's time for each */
  beside(requestMs: number): number {
    const ms = this.#inputMs
    if (requestMs >= QUICK_MS) return ms
    return Math.min(ms, Math.max(QUICK_MS, (requestMs + ms) / STRETCH_MAX) - requestMs)
  }

  executed(contractMs: number): void {
    this.#contractMs += contractMs
  }

  ledgerClosed(inputs: number): void {
    const previous = this.#previous
    const current = { closedMs: this.#clocks.now(), activeMs: this.#clocks.active(), inputs }
    const contractMs = this.#contractMs
    this.#previous = current
    this.#contractMs = 0
    if (previous === null) return
    // What the node does while the contract runs delays nothing.
    const ms = Math.min(current.activeMs - previous.activeMs, current.closedMs - previous.closedMs - contractMs)
    // The node has answered the inputs of the previous ledger, and received those of this one.
    const count = (previous.inputs + inputs) / 2
    this.lastMs = count < INPUTS_MIN ? 0 : Math.max(0, ms)
    this.#samplesMs = [...this.#samplesMs.slice(1), this.lastMs / Math.max(1, count)]
    this.#inputMs = Math.min(...this.#samplesMs, OWN_MS_MAX)
  }
}
