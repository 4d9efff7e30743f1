import type { PublicKey } from './ids.js'
import type { RequestAnswer } from './receipt.js'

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

/**
 * The contract libraries mark their scheduled jobs as a message of the ledger's first sender, with an index from this
 * one on. Consensus treats it like any other message, but its user is not to blame for it.
 */
const JOBS_INDEX = 2 ** 30

export const standsForJobs = ({ index }: Pick<Stop, 'index'>): boolean => index >= JOBS_INDEX

/** The errors with which a program answers stopped requests. They are agreed, so all releases must have the same. */
export const STOP_REASONS: Record<StopCause, string> = {
  time: 'the request took longer than its budget, and had no effect',
  crash: 'the request crashed the program, and had no effect',
  limit: 'the request broke a limit of the program, and had no effect',
  full: 'not run, because your earlier requests used up the time of this ledger: send it again'
}

/** True if the answer says that its request was stopped for lack of time. A program could give it to any request. */
export function saysNotRun(answer: RequestAnswer | null): boolean {
  const isAlike = answer?.kind === 'error' && answer.payload.length === STOP_REASONS.full.length
  return isAlike && answer.payload.every((byte, at) => byte === STOP_REASONS.full.charCodeAt(at))
}
