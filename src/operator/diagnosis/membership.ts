/** The checks on nodes that have left the validators, or are meant to join them. */

import { abbreviate, listSome } from '../../base/util/format.ts'
import type { DoctorCheck, NodeStatus } from '../admin-api/index.ts'
import { type NodeView, quorumNeeded } from '../node-view.ts'
import { raise } from './check.ts'

/** After a start, an approved node needs this long to find this one again. */
const DIALLING_S = 10

/**
 * A closed network gives a removed validator no ledgers, not even the one that removes it. So the node believes the
 * validators' refusals, once they are too many to leave it a quorum.
 */
export function examineRemoval(node: NodeView, { sync }: Pick<NodeStatus, 'sync'>): DoctorCheck | null {
  // An open peer may still pass the ledgers on.
  if (sync !== 'waiting-for-quorum') return null
  const { unl } = node.chain.agreed
  const witnesses = unl.filter((key) => {
    const { refusal } = node.network.peer(key)
    return refusal?.by === 'peer' && refusal.isRemoval === true
  })
  if (witnesses.length <= unl.length - quorumNeeded(node)) return null
  return raise(
    'removed',
    `this node has been removed from the validators, according to ${listSome(witnesses.map(abbreviate))}`
  )
}

/** Nothing else shows a typo in a key, because the approval just waits for that node. */
export function examineCandidates(node: NodeView, { uptimeS }: Pick<NodeStatus, 'uptimeS'>): DoctorCheck[] {
  const { approvals, network } = node
  if (uptimeS < DIALLING_S) return []
  const hasShownUp = (key: string): boolean => network.peer(key).lastWireVersion !== null || network.hasKnocked(key)
  return approvals.additions
    .filter((key) => !hasShownUp(key))
    .map((subject) =>
      raise(
        'candidate-absent',
        `${subject} is approved as a validator, but no node with that key has connected`,
        null,
        {
          subject
        }
      )
    )
}
