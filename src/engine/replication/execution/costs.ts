/**
 * Attributes the time of an execution to the users whose requests it ran. The executor records this in the cost book,
 * by which the node limits what it proposes. See "Load" in protocols/retries.md.
 */

import type { Ledger, LedgerHeader, PublicKey } from '../../../base/model/index.ts'
import { requestsIn } from '../../../base/model/inputs/index.ts'
import { standsForJobs } from '../../../base/model/jobs.ts'
import { runningGroupOf, workOf } from '../../../base/model/retry.ts'
import { COST_LIMITS, type Spent } from '../../../base/util/rates/cost-book.ts'
import type { Run } from '../../run/run.ts'

type Timed = Pick<Run, 'ledger' | 'result' | 'costs'>

/**
 * The least that a failed request is charged. Even an immediate crash costs further ledgers and a restart of the
 * program.
 */
const FAILURE_MS = COST_LIMITS.shareMs

/** The times of an execution that has succeeded here. The next proposal needs them, so they do not await agreement. */
export function spentIn({ ledger, result, costs }: Timed): Map<PublicKey, Spent> {
  // Refusing a stopped request is quick, and must not clear its user's record.
  if (result.report === undefined || result.status !== 'ok' || runningGroupOf(ledger)?.stops.length) return new Map()
  return new Map([...countRequests(ledger)].map(([user, requests]) => [user, { requests, ms: costs?.get(user) ?? 0 }]))
}

/**
 * Whom to charge for an execution that the network has discarded.
 *
 * @param next the header that has agreed on the result
 */
export function lostIn({ ledger, result, costs }: Timed, next: LedgerHeader): Map<PublicKey, Spent> {
  const lost = new Map<PublicKey, Spent>()
  if (result.report === undefined || next.result.status === 'ok') return lost
  const { suspect } = result.report
  if (suspect !== undefined && standsForJobs(suspect)) return lost
  if (suspect !== undefined && suspect.cause !== 'full') {
    return lost.set(suspect.user, {
      requests: 1,
      ms: Math.max(costs?.get(suspect.user) ?? 0, FAILURE_MS),
      isLost: true
    })
  }
  // Without a suspect, nobody is charged while the inputs run again, because most of them are innocent.
  if (suspect === undefined && next.retry?.repeats) return lost
  for (const [user, requests] of countRequests(ledger)) {
    // If the requests ran out of time together, each user has used up the part that was measured.
    const ms = suspect === undefined ? FAILURE_MS * requests : costs?.get(user)
    if (ms !== undefined) lost.set(user, { requests, ms, isLost: true })
  }
  return lost
}

function countRequests(ledger: Ledger): Map<PublicKey, number> {
  const counts = new Map<PublicKey, number>()
  for (const input of workOf(ledger)) counts.set(input.user, (counts.get(input.user) ?? 0) + requestsIn(input))
  return counts
}
