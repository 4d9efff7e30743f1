import type { Timeouts } from './events.js'

/** The shortest tick, as a share of `proposeMs`. */
const TICK_MIN = 1 / 50
/** Machines differ, so a tick grows by this share of the last execution. */
const EXECUTION_SHARE = 1 / 8
/** The weight of the newest sample in the average message delay. */
const SMOOTHING = 1 / 4

/**
 * Sets the length of the tick in which waits for a validator are counted. A tick is about one message delay, so that a
 * validator counts as slow when waiting for it costs more than doing without it, in a rack as well as around the world.
 */
export class Tempo {
  #delayMs: number | null = null
  /** Stands in for the delay until that is measured: how long the first quorum of proposals took to come. */
  #guessMs: number | null = null
  #firstProposalMs: number | null = null
  #executionMs = 0
  #closedMs: number | null = null
  #prevotedMs: number | null = null

  /** Call this only once a quorum has proposed. */
  tickMs({ proposeMs }: Timeouts, nowMs: number): number {
    this.#guessMs ??= Math.min(nowMs - (this.#firstProposalMs ?? nowMs), proposeMs)
    const measuredMs = (this.#delayMs ?? this.#guessMs) + EXECUTION_SHARE * this.#executionMs
    return Math.max(TICK_MIN * proposeMs, Math.round(measuredMs))
  }

  /** True if the last execution took so long that one more tick hardly slows a ledger. */
  isExecutionBound({ proposeMs }: Timeouts): boolean {
    return EXECUTION_SHARE * this.#executionMs > Math.max(TICK_MIN * proposeMs, this.#delayMs ?? 0)
  }

  noteProposal(nowMs: number): void {
    this.#firstProposalMs ??= nowMs
  }

  noteClose(nowMs: number): void {
    this.#closedMs = nowMs
  }

  noteExecution(nowMs: number): void {
    this.#executionMs = nowMs - (this.#closedMs ?? nowMs)
  }

  /** @param isWaiting this node has prevoted, and a quorum has not. No minority can lengthen that wait. */
  notePrevotes(isWaiting: boolean, nowMs: number, { proposeMs }: Timeouts): void {
    if (isWaiting) this.#prevotedMs ??= nowMs
    if (isWaiting || this.#prevotedMs === null) return
    const sampleMs = Math.min(nowMs - this.#prevotedMs, proposeMs)
    this.#prevotedMs = null
    this.#delayMs = this.#delayMs === null ? sampleMs : this.#delayMs + SMOOTHING * (sampleMs - this.#delayMs)
  }
}
