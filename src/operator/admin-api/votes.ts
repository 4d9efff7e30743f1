/** The JSON types of the admin API's route for `hp-p2p forget-votes`. */

export interface VotesOutcome {
  /**
   * - `forgets`: the node reopens its stores without its old votes, and does not answer for a moment.
   * - `waits`: other nodes may have later ledgers, so nothing is changed.
   * - `not-needed`: the other validators are a quorum that remembers its votes, so nothing is changed.
   * - `votes` and `observer`: the node has nothing to forget.
   */
  outcome: 'forgets' | 'waits' | 'not-needed' | 'votes' | 'observer'
  /** What it waits for, in words. */
  awaited?: string[]
  /** The node's last ledger. */
  seq: number
  /** Changes once the node has reopened its stores. */
  startedAtMs: number
}
