/**
 * Chooses the time of this validator's proposals.
 *
 * An adapted program's clock runs on from its ledger's time, by at most the length of the execution. If the program
 * restarts, it begins at the next ledger's time. That is a median of clocks, which stands almost still after a fast clock
 * has left the quorum or has been set back. So a validator proposes at least the last ledger's time plus that length.
 *
 * Invariant: no more is added than has really passed since that ledger closed. The ledgers' time thus never passes the
 * fastest honest clock, and among equal clocks this changes nothing. If it is ahead of all clocks, they catch up
 * whenever the program rests.
 */

interface Sources {
  isAdapted(): boolean
  tip(): { seq: number; timeMs: number }
  lastExecution(): { seq: number; durationMs: number } | null
}

export class ProposalTime {
  private readonly sources: Sources
  #closedMs = performance.now()

  constructor(sources: Sources) {
    this.sources = sources
  }

  ledgerClosed(): void {
    this.#closedMs = performance.now()
  }

  now(): number {
    if (!this.sources.isAdapted()) return Date.now()
    const [tip, last] = [this.sources.tip(), this.sources.lastExecution()]
    // The empty ledger after one with requests is not executed. Counting the pause after it would keep a lead for ever.
    if (last !== null && last.seq !== tip.seq) return Date.now()
    // A node that has just started does not know how long the execution took.
    const executionMs = last?.durationMs ?? Number.POSITIVE_INFINITY
    return Math.max(Date.now(), tip.timeMs + Math.floor(Math.min(executionMs, performance.now() - this.#closedMs)))
  }
}
