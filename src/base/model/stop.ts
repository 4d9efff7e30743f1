import type { PublicKey } from './ids.ts'
import { BEHIND_JOBS } from './jobs.ts'
import type { RequestAnswer } from './receipt.ts'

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

/** The errors with which a program answers stopped requests. They are agreed, so all releases must have the same. */
export const STOP_REASONS: Record<StopCause, string> = {
  time: 'the request took longer than its budget, and had no effect',
  crash: 'the request crashed the program, and had no effect',
  limit: 'the request broke a limit of the program, and had no effect',
  full: 'not run, because your earlier requests used up the time of this ledger: send it again'
}

function isError(answer: RequestAnswer | null, text: string): boolean {
  const isAlike = answer?.kind === 'error' && answer.payload.length === text.length
  return isAlike && answer.payload.every((byte, at) => byte === text.charCodeAt(at))
}

/** True if the answer says that its request came while scheduled jobs were still due. */
export const saysBehindJobs = (answer: RequestAnswer | null): boolean => isError(answer, BEHIND_JOBS)

/** True if the answer says that the nodes have agreed to run the ledger without its request. */
export const saysStopped = (answer: RequestAnswer | null): boolean =>
  Object.values(STOP_REASONS).some((reason) => isError(answer, reason))

/** True if the answer says that its ledger had no time for the request. A program could give it to any request. */
export function saysNotRun(answer: RequestAnswer | null): boolean {
  return isError(answer, STOP_REASONS.full) || saysBehindJobs(answer)
}
