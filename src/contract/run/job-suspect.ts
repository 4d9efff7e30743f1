/**
 * Finds the job that spoils executions without being caught in the act, as one does that is not deterministic.
 *
 * A node cannot know whether its own result will be agreed. So it names a suspect whenever jobs have run, and consensus
 * uses it only if the execution is discarded. That suspect is first a limit, with which the retry runs fewer jobs and no
 * request. Only a job that was discarded while it ran alone is blamed. See "Finding a bad job" in protocols/jobs.md.
 */
import type { PublicKey } from '../../base/model/index.ts'
import { JOB_INDEXES } from '../../base/model/jobs.ts'
import type { RequestReport, StopCause } from '../../base/model/retry.ts'
import type { StoppedRequests } from '../types.ts'

/** A group may have eight stops. With this factor, five lead from a thousand jobs to one. */
const FACTOR = 4

/**
 * @param last the mark of the last job that has begun
 * @param cause null if the execution has succeeded here
 */
export function suspectAmongJobs(
  last: { user: PublicKey | undefined; index: number } | null,
  ran: number,
  cause: StopCause | null,
  stopped: StoppedRequests[] = []
): RequestReport['suspect'] {
  if (last?.user === undefined) return undefined
  const { user, index } = last
  const wasAlone = ran === 1 && stopped.some(({ first }) => first === JOB_INDEXES.limit + 1)
  if (wasAlone && cause !== null) return { user, index, cause: cause === 'full' ? 'limit' : cause }
  // Only a stop with the cause `time` takes effect at once in a group of several users.
  if (wasAlone) return { user, index: index - JOB_INDEXES.run + JOB_INDEXES.differed, cause: 'time' }
  // Nodes that have run out of time at different jobs mostly arrive at the same power.
  let limit = 1
  while (limit * FACTOR < ran) limit *= FACTOR
  return { user, index: JOB_INDEXES.limit + limit, cause: 'time' }
}
