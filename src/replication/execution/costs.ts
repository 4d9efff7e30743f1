/**
 * Attributes the time of an execution to the users whose requests it ran. The executor records this in the cost book,
 * by which the node limits how many inputs of slow users it proposes. See "Fair shares" in protocols/retries.md.
 */

import type { LedgerHeader, PublicKey } from '../../model/index.js'
import { requestsIn } from '../../model/inputs/index.js'
import { runningGroupOf, workOf } from '../../model/retry.js'
import { COST_LIMITS } from '../../users/cost-book.js'
import type { Run } from './run.js'

type Spent = Map<PublicKey, { requests: number; ms: number }>

/**
 * The least that a failed request is charged. Even an immediate crash costs further ledgers and a restart of the
 * program.
 */
const FAILURE_MS = COST_LIMITS.shareMs

/** @param next the header that has agreed on the result */
export function spentIn(
  { ledger, result, costs }: Pick<Run, 'ledger' | 'result' | 'costs'>,
  next: LedgerHeader
): Spent {
  const spent: Spent = new Map()
  if (result.report === undefined) return spent
  const isKept = next.result.status === 'ok'
  for (const input of workOf(ledger)) {
    const { user } = input
    const requests = (spent.get(user)?.requests ?? 0) + requestsIn(input)
    spent.set(user, { requests, ms: isKept ? (costs?.get(user) ?? 0) : FAILURE_MS * requests })
  }
  // Refusing a stopped request is quick, and must not clear its user's record.
  if (isKept) return runningGroupOf(ledger)?.stops.length ? new Map() : spent
  const { suspect, fits } = result.report
  // If the report names the request at fault, only its user is charged. If it names none and the inputs will run again,
  // nobody is charged yet, because the others may be innocent or may not have run.
  if (suspect === undefined) return next.retry?.repeats ? new Map() : spent
  const requests = suspect.cause === 'full' ? Math.min(spent.get(suspect.user)?.requests ?? 1, fits) : 1
  return new Map([[suspect.user, { requests, ms: Math.max(costs?.get(suspect.user) ?? 0, FAILURE_MS) }]])
}
