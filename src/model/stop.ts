import type { PublicKey } from './ids.js'

/**
 * Why an execution was aborted: a request used up its budget, the program crashed, it broke another limit, or the
 * requests together used up the ledger's time.
 */
export const STOP_CAUSES = ['time', 'crash', 'limit', 'full'] as const
export type StopCause = (typeof STOP_CAUSES)[number]

/** What a node has seen of an execution whose program marked its requests. It is no part of the agreed result. */
export interface RequestReport {
  /** How many requests would fit into one budget at the pace of this execution. */
  fits: number
  /** The request that ran when the execution failed. `index` counts the messages of its user from 0. */
  suspect?: Stop & { user: PublicKey }
}

/** The program refuses this message of the user without running it. The cause `full` also covers all later ones. */
export interface Stop {
  index: number
  cause: StopCause
}
