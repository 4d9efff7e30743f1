/** The checks on the quorum. They also warn when one more failure would halt the network. */

import type { DoctorCheck, Finding, NodeStatus, Resilience } from '../admin-api/index.ts'
import { describeResilience, listNeededRelays } from '../admin-api/resilience-words.ts'
import { check, raise } from './check.ts'

/** Checks whether ledgers can close and what that survives, and names each validator that does not vote, or is slow. */
export function examineQuorum(status: NodeStatus, ownAbstention?: string): DoctorCheck[] {
  const { resilience, notVoting, slow, whyMissing } = status
  const nameOf = (key: string): string => `${key}${key === status.publicKey ? ' (this node)' : ''}`
  const absent = ({ publicKey: subject, found, remedy }: Finding): DoctorCheck => {
    const isOwn = subject === status.publicKey
    const why = isOwn ? ownAbstention : whyMissing[subject]
    const cause = `${nameOf(subject)} ${found}${why === undefined ? '' : ` (${why})`}`
    return raise(isOwn ? 'not-voting' : 'validator-not-voting', cause, remedy, { subject })
  }
  return [
    ...(resilience ? [examineVotes(status, resilience), ...examineSurvival(status, resilience, nameOf)] : []),
    ...notVoting.map(absent),
    ...slow.map(({ publicKey: subject, found, remedy, explanation }) =>
      raise('validator-slow', `${nameOf(subject)} ${found}`, remedy, { subject, ...(explanation && { state: 'note' }) })
    )
  ]
}

function examineVotes({ quorum, sync, notVoting }: NodeStatus, { closes, needs }: Resilience): DoctorCheck {
  const { needed, present, validators } = quorum
  const voting = validators - notVoting.length
  const only = voting < present ? `, but only ${voting} voting` : ''
  const found = `${present} of ${validators} in touch${only}, ${needed} needed to close a ledger`
  const advice =
    notVoting.length > 0 && notVoting.every(({ cause }) => cause === 'down')
      ? `start the missing validators: ${notVoting.map(({ publicKey }) => publicKey).join(', ')}`
      : 'repair the validators that do not vote, and stop no other validator meanwhile'
  // Missing votes show a halt before the sync state does, which waits for a ledger to be overdue.
  const isDetail = sync === 'waiting-for-quorum' || sync === 'stalled'
  if (closes === false) return raise('too-few-votes', found, notVoting.length > 0 ? advice : null, { isDetail })
  if (closes === null) return check('quorum', 'note', `${found}; whether the others vote is not known`, advice)
  if (notVoting.length > 0 && needs.some((need) => need.as === 'voter'))
    return raise('no-spare-validator', `${found}: if one more stops voting, the network halts`, advice)
  return check('quorum', 'ok', present < needed ? `${found}; ledgers close through other nodes` : found)
}

/** A network that is too small to lose a validator is its operators' choice. One that hangs on a relay rarely is. */
function examineSurvival(
  { quorum }: NodeStatus,
  resilience: Resilience,
  nameOf: (key: string) => string
): DoctorCheck[] {
  if (resilience.closes === false) return []
  const { found, remedy } = describeResilience(resilience, quorum, nameOf)
  if (listNeededRelays(resilience).length > 0) return [raise('single-relay', `the network survives ${found}`, remedy)]
  return [check('survives', resilience.survives.least > 0 ? 'ok' : 'note', found, remedy)]
}
