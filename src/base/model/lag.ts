/** How far a node is behind. That lasts until it has executed the newest ledger, and can propose again. */
export interface LagStatus {
  /** The age of the oldest ledger that it has not executed, in agreed time. */
  ms: number
  /** What takes the time: fetching ledgers, copying the state, or executing ledgers. */
  activity: 'fetching' | 'copying' | 'executing'
  /** Whether the lag shrinks. Null while that is not known, as during a copy. */
  isGaining: boolean | null
  /** The estimated time until the node has caught up, or until its copy ends. Null if there is no estimate. */
  leftMs: number | null
}
