/** A change of the network in the console: the warnings before its approval, the way to its end, and its withdrawal. */

import { numberOf } from '../../base/model/config-numbers.ts'
import type { ConfigApproval, ConsensusConfig } from '../../base/model/index.ts'
import { formatCount } from '../../base/util/format.ts'
import { isFulfilled, ORIGINAL_PROGRAM } from '../../consensus/approvals.ts'
import { isUndone } from '../../governance/deploy/history.ts'
import { describeUndone } from '../../governance/deploy/undone-words.ts'
import { AdminError, type AdminSource, type ApprovalResult } from '../admin-api/index.ts'
import { BEFORE_STOPPING, NO_QUORUM_ADVICE } from '../admin-api/membership.ts'
import { describeBelongings } from '../belongings.ts'
import { isSame, judgeApproval } from '../membership.ts'
import type { NodeView } from '../node-view.ts'
import { reachesQuorum } from '../resilience/topology.ts'
import type { ChangePreview, ChangeProgress } from '../web-console/index.ts'

/** Collects all that the command line would print about this approval. */
export async function previewChange(node: NodeView, approval: ConfigApproval): Promise<ChangePreview> {
  const { notes, dangers } = await judgeApproval(node, approval)
  if (approval.kind === 'remove-validator')
    notes.push(...(await describeBelongings(node, approval.key)), BEFORE_STOPPING)
  if (!reachesQuorum(node)) notes.push(NO_QUORUM_ADVICE)
  return { notes: [...new Set(notes)], dangers }
}

/** @param afterSeq a ledger from before the change took effect, because one program may be deployed several times */
export async function followChange(
  admin: Pick<AdminSource, 'config' | 'deployments' | 'status'>,
  approval: ConfigApproval,
  afterSeq: number
): Promise<ChangeProgress> {
  // The config is read first, so a deploy that has just left the pending changes is in the history.
  const { agreed, pending, reachesQuorum } = admin.config()
  const deploy =
    approval.kind === 'program'
      ? (await admin.deployments()).deployments.find(({ hash, seq }) => hash === approval.hash && seq > afterSeq)
      : undefined
  if (isUndone(deploy)) {
    const { undoneDeploy, lastExecution } = admin.status()
    const own = undoneDeploy?.seq === deploy.seq ? undoneDeploy : null
    const [text, ...printed] = own ? describeUndone(own) : [`the deploy was undone at ledger ${deploy.seq + 1}`]
    // The reason comes from this node's execution, which may end after those of its peers.
    return { state: 'undone', text, printed, isFinal: (lastExecution?.seq ?? 0) >= deploy.seq }
  }
  if (deploy?.trial === 'running')
    return { state: 'pending', text: 'it is on trial, and is undone if its first execution fails', isFinal: false }
  // The page keeps a final answer, so that must stay true after later changes.
  if (deploy !== undefined || isFulfilled(approval, agreed))
    return { state: 'in-force', text: 'it has come into force', isFinal: true }
  const change = pending.find(({ wish }) => isSame(wish, approval))
  if (change === undefined) return { state: 'withdrawn', text: 'it was withdrawn', isFinal: true }
  const lacking = change.needed - change.supporters.length
  const parts = [
    lacking > 0 ? `it needs ${formatCount(lacking, 'more approval')}` : 'it waits for the next ledger',
    ...(change.heldBack === undefined ? [] : [`this node holds its approval back, because ${change.heldBack}`]),
    ...(change.own ? [] : ['this node does not approve it'])
  ]
  const text = parts.join('; ') + (reachesQuorum ? '' : `. ${NO_QUORUM_ADVICE}`)
  return { state: 'pending', text, isFinal: false }
}

/** A validator withdraws by approving what is in force. Once the change has taken effect, that would be a vote to undo it. */
export async function withdrawChange(
  admin: Pick<AdminSource, 'config' | 'approve'>,
  approval: ConfigApproval
): Promise<ApprovalResult> {
  const { agreed, pending } = admin.config()
  if (!pending.some(({ wish, own }) => own && isSame(wish, approval)))
    throw new AdminError('refused', 'this node has no pending approval of that change')
  return await admin.approve({ wish: oppositeOf(approval, agreed) })
}

function oppositeOf(approval: ConfigApproval, agreed: ConsensusConfig): ConfigApproval {
  if (approval.kind === 'set') return { ...approval, value: numberOf(agreed, approval.name) }
  if (approval.kind === 'program') return { ...approval, hash: agreed.program ?? ORIGINAL_PROGRAM }
  if (approval.kind === 'wire') throw new AdminError('refused', 'a node approves a wire version by itself')
  return { kind: approval.kind === 'add-validator' ? 'remove-validator' : 'add-validator', key: approval.key }
}
