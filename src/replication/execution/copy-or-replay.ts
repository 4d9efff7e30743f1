/** A healthy node has the ledger that it executes, and one that has closed meanwhile. */
export const USUAL_BACKLOG = 2
/** A network is often this many ledgers ahead of a node. */
export const FEW_LEDGERS = 16
/** No copy is tried instead of a replay that takes at most this long, for many ledgers and for few. */
const REPLAY_MAX_MS = 2000
const REPLAY_FEW_MAX_MS = 20_000
/** A node that stays behind this long may execute no faster than its network. */
const BEHIND_MAX_MS = 15_000
const FIRST_ESTIMATE_MS = 20
/** The estimate follows about this many executions. */
const AVERAGED = 8
/** After each try of a copy, this many executions show what a replay costs. */
const PROBES = 4
/** A replay gets this many times the limit of a copy that was given up, to show that it gains on the network. */
const PATIENCE = 8

/**
 * Chooses how a node that is behind catches up, by what each way was seen to cost. Times are in ms.
 *
 * A copy that passes over n ledgers gets the time that their replay would take, and is given up then. So each copy that
 * ends has gained at least as much as a replay. After one that was given up, the next needs a replay that has become
 * twice as long, or one that has gained nothing for a long time.
 */
export class CopyOrReplay {
  /** The moving average of what one ledger takes. */
  executionMs = FIRST_ESTIMATE_MS
  /** The last copy since this node was in step. A copy for fewer ledgers is expected to cost less in proportion. */
  #copy: { ms: number; ledgers: number } | null = null
  /** The executions since the last copy, until they are enough to go by. */
  #probes: { count: number; leftMs: number } | null = null
  #behindSinceMs: number | null = null
  /** The backlog after a copy was given up, and when the replay is to have shortened it. */
  #toBeat: { size: number; atMs: number } | null = null

  executed(tookMs: number): void {
    const probes = this.#probes
    // The estimate that led to a copy may hold a stop of the whole process, so it begins anew.
    this.executionMs += (tookMs - this.executionMs) / (probes === null ? AVERAGED : ++probes.count)
    if (probes === null) return
    probes.leftMs -= tookMs
    if (probes.count >= PROBES || probes.leftMs <= 0) this.#probes = null
  }

  /** @param size the ledgers that wait. @returns the time that a copy may take; null to execute the next ledger */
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
    this.#toBeat = { size: size - USUAL_BACKLOG, atMs: nowMs + PATIENCE * limitMs }
    this.#copy = { ms: 2 * Math.max(limitMs, size * this.executionMs), ledgers: 0 }
    this.#probes = { count: 0, leftMs: limitMs }
  }
}
