/**
 * The policy by which a node whose execution is behind catches up. It can replay the backlog by executing each ledger,
 * or copy a newer state from peers and fast-forward to it. Neither cost is known beforehand, so both are measured.
 * `Backlog` asks before each ledger. This file has no I/O and no clock, and all times are in ms.
 *
 * A copy gets as much time as the replay would take, and is aborted after that. A copy that finishes has thus gained at
 * least as much as a replay. After an aborted copy, the next is tried only when the replay has become twice as long,
 * during that copy or after it, or has gained nothing for a long time.
 *
 * For example, 500 ledgers at 20 ms each give a copy 10 s. For 50 such ledgers, no copy is tried.
 */

/** A healthy node has the ledger that it executes, and one that has closed meanwhile. */
export const USUAL_BACKLOG = 2
/** A network is often this many ledgers ahead of a node. */
export const FEW_LEDGERS = 16
/** A replay up to this long is preferred to a copy. The second limit applies to at most `FEW_LEDGERS` ledgers. */
const REPLAY_MAX_MS = 2000
const REPLAY_FEW_MAX_MS = 20_000
/** A node that stays behind this long may execute no faster than its network. */
const BEHIND_MAX_MS = 15_000
const FIRST_ESTIMATE_MS = 20
/** The estimate follows about this many executions. */
const AVERAGED = 8
/** After each try of a copy, this many executions show what a replay costs. */
const PROBES = 4
/**
 * After an aborted copy, the replay gets this multiple of the copy's time limit to show that it gains on the network.
 */
const REPLAY_TRIAL_FACTOR = 8

export class CopyOrReplay {
  /** The moving average of what one ledger takes. */
  executionMs = FIRST_ESTIMATE_MS
  /**
   * The cost of the last copy since this node fell behind. A copy that skips fewer ledgers is expected to cost
   * proportionally less.
   */
  #copy: { ms: number; ledgers: number } | null = null
  /**
   * Counts the executions since the last copy. No copy is tried until they give a fresh estimate, and this is null
   * again.
   */
  #probes: { count: number; leftMs: number } | null = null
  #behindSinceMs: number | null = null
  /** After an aborted copy: the size below which the replay must have brought the backlog, and by when. */
  #toBeat: { size: number; atMs: number } | null = null

  executed(tookMs: number): void {
    const probes = this.#probes
    // After a copy the average starts over, because the old one may include a pause of the whole process.
    if (probes !== null) probes.count++
    this.executionMs += (tookMs - this.executionMs) / (probes === null ? AVERAGED : probes.count)
    if (probes === null) return
    probes.leftMs -= tookMs
    if (probes.count >= PROBES || probes.leftMs <= 0) this.#probes = null
  }

  /**
   * Returns the time limit for a copy, or null if the next ledger should be executed instead.
   *
   * @param size the number of ledgers in the backlog
   */
  findCopyLimit(size: number, nowMs: number): number | null {
    if (size <= USUAL_BACKLOG) {
      this.#behindSinceMs = null
      this.#copy = null
    } else this.#behindSinceMs ??= nowMs
    if (this.#toBeat !== null && nowMs > this.#toBeat.atMs && size >= this.#toBeat.size) this.#copy = null
    const replayMs = size * this.executionMs
    const isLong = replayMs > (size > FEW_LEDGERS ? REPLAY_MAX_MS : REPLAY_FEW_MAX_MS)
    const isStuck = nowMs - (this.#behindSinceMs ?? nowMs) > BEHIND_MAX_MS
    const copyMs = this.#copy === null ? 0 : this.#copy.ms * Math.min(1, size / this.#copy.ledgers)
    if (!(isLong || isStuck) || this.#probes !== null || replayMs < copyMs) return null
    return Math.max(replayMs, REPLAY_MAX_MS)
  }

  copied(ledgers: number, tookMs: number): void {
    this.#copy = { ms: tookMs, ledgers }
    this.#probes = { count: 0, leftMs: tookMs }
    this.#behindSinceMs = null
    this.#toBeat = null
  }

  /** @param size the ledgers that wait now */
  gaveUp(size: number, limitMs: number, nowMs: number): void {
    this.#toBeat = { size: size - USUAL_BACKLOG, atMs: nowMs + REPLAY_TRIAL_FACTOR * limitMs }
    const replayMs = size * this.executionMs
    // A backlog that has doubled during the copy grows faster than a replay works it off, as while missed ledgers still
    // arrive. No copy can finish before they have, so the next one need not wait for another doubling.
    const hasDoubled = replayMs >= 2 * limitMs
    this.#copy = { ms: 2 * (hasDoubled ? limitMs : Math.max(limitMs, replayMs)), ledgers: 0 }
    this.#probes = { count: 0, leftMs: limitMs }
  }
}
