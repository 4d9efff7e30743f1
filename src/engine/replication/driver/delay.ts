/**
 * Estimates the one-way network delay to a quorum from ping times. The driver reports it to the consensus core, which
 * adapts its timing to it.
 */

import type { PublicKey } from '../../../base/model/index.ts'

/** Pings are seconds apart, so their results are read no more often than this. */
const FRESH_MS = 1000

/**
 * Half the round trip to the farthest member of the nearest quorum. Slow validators beyond that quorum cannot lengthen
 * it.
 */
export class QuorumDelay {
  readonly #roundTripMs: (validator: PublicKey) => number | null
  #delayMs = 0
  #readMs = Number.NEGATIVE_INFINITY

  /** @param roundTripMs gives null for this node, and for peers that are not measured */
  constructor(roundTripMs: (validator: PublicKey) => number | null) {
    this.#roundTripMs = roundTripMs
  }

  read({ unl, quorum }: { unl: readonly PublicKey[]; quorum: number }, nowMs: number): number {
    if (nowMs - this.#readMs < FRESH_MS) return this.#delayMs
    const trips = unl.flatMap((validator) => this.#roundTripMs(validator) ?? []).sort((a, b) => a - b)
    this.#readMs = nowMs
    this.#delayMs = (trips.slice(0, quorum - 1).at(-1) ?? 0) / 2
    return this.#delayMs
  }
}
