/**
 * Adapts how many reads share one execution of a resident program. An execution costs the node far more than a quick
 * read costs the contract, so batching raises throughput, but each read in a group waits for all the others.
 */

export const GROUP_LIMITS = {
  reads: 64,
  /** A group should take about this long, since each of its reads waits for all the others. */
  aimMs: 20,
  /**
   * The aim rises to this while reads queue for longer. On a busy node, the fixed cost of an execution alone reaches
   * `aimMs`, and groups would stay at one read just when they are needed.
   */
  backlogAimMs: 80,
  /** A group that takes longer is killed, so that one slow read delays the others by no more than this. */
  timeoutMs: 250
}

export class GroupSize {
  current = 1

  /**
   * The size at most doubles or halves, because one quick read or one slow start says little about the next. On a busy
   * machine, any group may wait for a processor. Smaller ones would only cost more, so a slight delay takes off one read.
   */
  succeeded(reads: number, durationMs: number, queuedMs = 0): void {
    const aimMs = Math.max(GROUP_LIMITS.aimMs, Math.min(queuedMs / 2, GROUP_LIMITS.backlogAimMs))
    const fitting = Math.floor((reads * aimMs) / durationMs)
    const least = durationMs > 2 * GROUP_LIMITS.aimMs ? Math.floor(this.current / 2) : this.current - 1
    this.current = Math.max(1, least, Math.min(fitting, 2 * this.current, GROUP_LIMITS.reads))
  }

  /** An execution has failed, or the program is not resident. */
  reset(): void {
    this.current = 1
  }
}
