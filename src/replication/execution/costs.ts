/** Turns an execution into what it has cost by user, for the node's fair share. */

import type { LedgerHeader, PublicKey } from '../../model/index.js'
import { requestsIn } from '../../model/inputs/index.js'
import { runningGroupOf, workOf } from '../../model/retry.js'
import { COST_LIMITS } from '../../users/cost-book.js'
import type { Run } from './run.js'

type Spent = Map<PublicKey, { requests: number; ms: number }>

/** A request that crashes at once still costs further ledgers and a new start of the program. */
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
  // The others of a turn without effect may be innocent, or may not have run.
  if (suspect === undefined) return next.retry?.repeats ? new Map() : spent
  const requests = suspect.cause === 'full' ? Math.min(spent.get(suspect.user)?.requests ?? 1, fits) : 1
  return new Map([[suspect.user, { requests, ms: Math.max(costs?.get(suspect.user) ?? 0, FAILURE_MS) }]])
}
