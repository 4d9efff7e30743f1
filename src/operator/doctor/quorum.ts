/** The checks of `hp-p2p doctor` on the quorum. They also warn when one more failure would halt the network. */

import type { DoctorCheck, Finding, NodeStatus } from '../../admin/index.js'
import { check } from './check.js'

/** Checks whether enough validators vote, and names each one that does not, or is slow. */
export function examineQuorum(status: NodeStatus): DoctorCheck[] {
  const warn = (name: string, findings: Finding[] = []): DoctorCheck[] =>
    findings.map(({ publicKey, found, remedy }) =>
      check(name, 'warning', `${publicKey}${publicKey === status.publicKey ? ' (this node)' : ''} ${found}`, remedy)
    )
  return [countVoters(status), ...warn('not voting', status.notVoting), ...warn('slow', status.slow)]
}

function countVoters({ quorum, notVoting = [] }: NodeStatus): DoctorCheck {
  const { needed, present, validators } = quorum
  const voting = validators - notVoting.length
  const only = voting < present ? `, but only ${voting} voting` : ''
  const found = `${present} of ${validators} in touch${only}, ${needed} needed to close a ledger`
  const advice = notVoting.every(({ cause }) => cause === 'down')
    ? `start the missing validators: ${notVoting.map(({ publicKey }) => publicKey).join(', ')}`
    : 'see "not voting", and stop no other validator meanwhile'
  if (voting < needed) return check('quorum', 'problem', found, advice)
  if (voting === validators || voting > needed) return check('quorum', 'ok', found)
  return check('quorum', 'warning', `${found}: if one more stops voting, the network halts`, advice)
}
