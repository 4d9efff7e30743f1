import type { DoctorCheck, NodeStatus } from '../../../admin/index.js'
import { check } from './check.js'

/** Checks whether enough validators vote, and names each one that does not. */
export function examineQuorum(status: NodeStatus): DoctorCheck[] {
  const name = (key: string): string => (key === status.publicKey ? `${key} (this node)` : key)
  const absent = (status.notVoting ?? []).map(({ publicKey, found, remedy }) =>
    check('not voting', 'warning', `${name(publicKey)} ${found}`, remedy)
  )
  return [countVoters(status), ...absent]
}

function countVoters({ quorum, notVoting = [] }: NodeStatus): DoctorCheck {
  const { needed, present, validators } = quorum
  const voting = validators - notVoting.length
  const only = voting < present ? `, but only ${voting} voting` : ''
  const found = `${present} of ${validators} in touch${only}, ${needed} close a ledger`
  const advice = notVoting.every(({ cause }) => cause === 'down')
    ? `start the missing validators: ${notVoting.map(({ publicKey }) => publicKey).join(', ')}`
    : 'see "not voting", and stop no other validator meanwhile'
  if (voting < needed) return check('quorum', 'problem', found, advice)
  if (voting === validators || voting > needed) return check('quorum', 'ok', found)
  return check('quorum', 'warning', `${found}: without one more, nothing closes`, advice)
}
