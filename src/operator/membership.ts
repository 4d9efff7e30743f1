/**
 * The node's side of `hp-p2p unl`, `config set` and `deploy`. It shows the agreed config, the validator list (UNL) and
 * the pending changes, and records the operator's approval of a change. An approval is this validator's vote: the
 * change takes effect when a quorum has approved it. Approvals that are invalid are refused, and so are those that
 * would halt the network, unless the operator forces them.
 */

import { CodecError, configHashOf, LIMITS } from '../base/codec/index.ts'
import { checkKey } from '../base/crypto/index.ts'
import { targetOfApproval } from '../base/model/approval-target.ts'
import type { ConfigApproval, PublicKey } from '../base/model/index.ts'
import { isQuiet } from '../base/model/pace.ts'
import { isFulfilled } from '../consensus/approvals.ts'
import { quorumOf } from '../consensus/quorum.ts'
import { InvitationRefused } from '../governance/invitations.ts'
import { OBSERVERS_MAX } from '../governance/join/guest-lists.ts'
import {
  type AdditionRequest,
  AdminError,
  type ApprovalRequest,
  type ApprovalResult,
  type ConfigView,
  type InvitationRequest,
  type PendingChangeView,
  type UnlRow,
  type UnlView
} from './admin-api/index.ts'
import { checkExecTimeout, prepareApproval } from './deploys.ts'
import { describeLostGuests } from './guests.ts'
import { judgeLastCopies } from './last-copy.ts'
import { type NodeView, quorumNeeded, quorumStatus } from './node-view.ts'
import { checkApprovalSafety, checkProposalSafety, describeUnknownPaths } from './quorum-guard.ts'
import { reachesQuorum } from './resilience/topology.ts'

const NEEDS_ALL =
  'the quorum would need every validator: while any one is down, no ledger closes and nothing can be changed'

function roleOf(node: NodeView): 'validator' | 'observer' {
  return node.engine.status.isValidator ? 'validator' : 'observer'
}

/** Lists the pending changes with their supporters. */
export function pendingChanges(node: NodeView): PendingChangeView[] {
  const { agreed } = node.chain
  return node.approvals.pending(agreed, node.publicKey).map((change) => {
    const missing = agreed.unl.filter((key) => !change.supporters.includes(key))
    return { ...change, missing, needed: quorumNeeded(node) }
  })
}

export function viewConfig(node: NodeView): ConfigView {
  const { agreed } = node.chain
  return {
    role: roleOf(node),
    agreed,
    hash: configHashOf(agreed),
    quorum: quorumStatus(node),
    reachesQuorum: reachesQuorum(node),
    pending: pendingChanges(node)
  }
}

export function viewUnl(node: NodeView): UnlView {
  const { agreed } = node.chain
  const pending = pendingChanges(node).filter(({ wish: approval }) => 'key' in approval)
  const approved = pending.map(({ wish: approval }) => targetOfApproval(approval))
  const known = new Set([node.publicKey, ...node.network.connected(), ...approved])
  const observers = [...known].filter((key) => !agreed.unl.includes(key)).sort()
  return {
    role: roleOf(node),
    threshold: agreed.threshold,
    quorum: quorumStatus(node),
    validators: agreed.unl.map((key) => viewMember(node, key, pending)),
    observers: observers.map((key) => viewMember(node, key, pending)),
    pending
  }
}

function viewMember(node: NodeView, key: PublicKey, pending: PendingChangeView[]): UnlRow {
  const self = key === node.publicKey
  const peer = node.network.peer(key)
  const seq = self ? node.ledgers.tip().seq : peer.seq
  const change = pending.find(({ wish: approval }) => targetOfApproval(approval) === key)
  const direction = change?.wish.kind === 'add-validator' ? 'add' : 'remove'
  return {
    publicKey: key,
    role: node.chain.agreed.unl.includes(key) ? 'validator' : 'observer',
    self,
    connected: self || peer.connected,
    synced: self ? !node.engine.status.isCatchingUp && node.engine.status.diverged === null : isSynced(node, key),
    seq,
    change: change === undefined ? null : direction
  }
}

function isSynced(node: NodeView, key: PublicKey): boolean | null {
  const { seq } = node.network.peer(key)
  return seq === null ? null : seq >= node.engine.status.oldestSyncedSeq
}

/** Says what speaks against an approval, and records nothing. Only `force` overrides the `dangers`. */
export async function judgeApproval(
  node: NodeView,
  wanted: ConfigApproval
): Promise<{ notes: string[]; dangers: string[] }> {
  // Asking the peers takes time, so it comes before the checks that depend on the current config.
  const history = wanted.kind === 'remove-validator' ? await judgeLastCopies(node, wanted.key) : null
  const notes = history?.notes ?? []
  const { agreed } = node.chain
  if (isFulfilled(wanted, agreed) || !node.engine.status.isValidator) return { notes, dangers: [] }
  checkPossible(node, wanted)
  if (wanted.kind === 'program') return { notes, dangers: [] }
  const next = node.approvals.preview(wanted, agreed)
  const dangers = [checkApprovalSafety(node, wanted, next) ?? [], history?.refusal ?? []].flat()
  if (wanted.kind === 'set' && wanted.name === 'execTimeoutMs') notes.push(...checkExecTimeout(node, wanted.value))
  if (wanted.kind === 'set' && wanted.name === 'threshold' && dangers.length === 0) {
    const { length } = agreed.unl
    if (quorumNeeded(node) < length && quorumOf(length, wanted.value) === length) notes.push(NEEDS_ALL)
  }
  if (wanted.kind === 'remove-validator')
    notes.push(...describeLostGuests(node, wanted.key), ...describeUnknownPaths(node, next))
  return { notes, dangers }
}

/** Records or withdraws the operator's approval. Throws AdminError 'refused' with the reason. */
export async function approve(
  node: NodeView,
  { wish: wanted, force = false }: ApprovalRequest
): Promise<ApprovalResult> {
  if (wanted.kind === 'add-validator' && !node.chain.isValidator(wanted.key))
    return (await addValidators(node, { keys: [wanted.key], force }))[0] as ApprovalResult
  const { notes, dangers } = await judgeApproval(node, wanted)
  if (!isFulfilled(wanted, node.chain.agreed)) {
    if (!node.engine.status.isValidator) return { outcome: 'not-counted', change: null, notes }
    // All are named, because one `--force` overrides all.
    if (dangers.length > 0 && !force) throw new AdminError('refused', dangers.join('. Also, '))
    notes.push(...dangers)
    if (wanted.kind === 'program') {
      await node.programs.markUsed(wanted.hash)
      await prepareApproval(node, wanted.hash)
      await node.programs.keepForReturn(node.chain.agreed.program)
      await node.trials.noteApproval()
      // What the old server saves in the ledger of the trial would be undone with a trial that fails.
      if (node.engine.status.contract.serverMemory !== 'none') await node.engine.saveServer()
    }
  }
  // The approval that this one replaces may already be in a signed proposal, so its program must stay in the store.
  const replaced = node.approvals.program
  if (wanted.kind === 'program' && replaced !== undefined) await node.programs.markUsed(replaced)
  try {
    const revoked = wanted.kind === 'remove-validator' ? await node.invitations.revoke(wanted.key) : 0
    const added = await node.approvals.add(wanted, node.chain.agreed, force)
    if (wanted.kind === 'remove-validator') await node.guests.setCandidates([wanted.key], false)
    const outcome = added === 'in-force' && revoked > 0 ? 'taken-back' : added
    if (wanted.kind === 'program') await node.programs.prune()
    if (wanted.kind === 'program' || isQuiet(node.chain.agreed)) node.engine.requestLedger()
    node.log.info({ wish: wanted, force }, `the operator has approved a change: ${outcome.replace('-', ' ')}`)
    return { outcome, change: findChange(node, wanted), notes }
  } catch (error) {
    if (error instanceof CodecError) throw new AdminError('bad-request', error.message)
    throw error
  }
}

const findChange = (node: NodeView, wanted: ConfigApproval): PendingChangeView | null =>
  pendingChanges(node).find((known) => isSame(known.wish, wanted)) ?? null

/**
 * Approves all of these new validators or none, and lets them into a closed network. Each approval is held back until its
 * node has caught up. Naming a validator withdraws the approval of its removal. Returns a result for each key.
 */
export async function addValidators(
  node: NodeView,
  { keys, force = false }: AdditionRequest
): Promise<ApprovalResult[]> {
  const additionOf = (key: PublicKey): ConfigApproval => ({ kind: 'add-validator', key })
  const fresh = [...new Set(keys)].filter((key) => !node.chain.isValidator(key))
  const takenBack = new Set<PublicKey>()
  const resultOf = (key: PublicKey, outcome: ApprovalResult['outcome'], notes: string[] = []): ApprovalResult =>
    fresh.includes(key)
      ? { outcome, change: outcome === 'pending' ? findChange(node, additionOf(key)) : null, notes }
      : { outcome: takenBack.has(key) ? 'taken-back' : 'in-force', change: null, notes }
  if (!node.engine.status.isValidator) return keys.map((key) => resultOf(key, 'not-counted'))
  const overridden = new Map<PublicKey, string>()
  for (const key of fresh) {
    const wanted = additionOf(key)
    checkPossible(node, wanted)
    const danger = checkApprovalSafety(node, wanted, node.approvals.preview(wanted, node.chain.agreed))
    if (danger !== null && !force) throw new AdminError('refused', danger)
    // A forced approval does not wait for its node either.
    const objection = force ? (danger ?? checkProposalSafety(node, wanted, [])) : null
    if (objection !== null) overridden.set(key, objection)
  }
  const guests = node.config.network.restrict ? fresh : []
  if (!node.guests.lists.hasRoomFor(...guests))
    throw new AdminError('refused', `this node may admit ${OBSERVERS_MAX} nodes: \`hp-p2p peers expel\` some first`)
  const { agreed } = node.chain
  for (const key of keys.filter((each) => agreed.unl.includes(each)))
    if ((await node.approvals.add(additionOf(key), agreed)) === 'taken-back') takenBack.add(key)
  await node.approvals.addValidators(fresh, force).catch((error: unknown) => {
    throw error instanceof CodecError ? new AdminError('bad-request', error.message) : error
  })
  await node.guests.setCandidates(
    guests.filter((key) => node.approvals.additions.includes(key)),
    true
  )
  if (isQuiet(node.chain.agreed)) node.engine.requestLedger()
  for (const key of fresh)
    node.log.info({ wish: additionOf(key), force }, 'the operator has approved a change: pending')
  return keys.map((key) => resultOf(key, 'pending', [overridden.get(key) ?? []].flat()))
}

export async function approveInvitation(
  node: NodeView,
  request: InvitationRequest
): Promise<{ holder: PublicKey | null }> {
  if (!node.engine.status.isValidator)
    throw new AdminError('refused', 'this node is an observer: only validators invite')
  try {
    return { holder: await node.invitations.approve(request) }
  } catch (error) {
    throw error instanceof InvitationRefused ? new AdminError('refused', error.message) : error
  }
}

export function isSame(a: ConfigApproval, b: ConfigApproval): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

function checkPossible(node: NodeView, wanted: ConfigApproval): void {
  const fault = wanted.kind === 'add-validator' ? checkKey(wanted.key) : null
  if (fault !== null) throw new AdminError('bad-request', `that key cannot be a validator's: it ${fault}`)
  if (node.approvals.isPossible(wanted, node.chain.agreed)) return
  const { unl, minRoundtimeMs, roundtimeMs } = node.chain.agreed
  if (wanted.kind === 'remove-validator') {
    throw new AdminError('refused', 'no validator would be left: add another one before this one is removed')
  }
  if (wanted.kind === 'add-validator') {
    throw new AdminError('refused', `there are ${unl.length} validators, and ${LIMITS.validators} is the maximum`)
  }
  if (wanted.kind !== 'set') return
  if (wanted.name === 'strictAnswers') {
    throw new AdminError('refused', 'answers are strict until all validators are upgraded: upgrade them first')
  }
  if (wanted.name === 'roundtimeMs' || wanted.name === 'minRoundtimeMs') {
    const inForce = `they are now ${minRoundtimeMs} and ${roundtimeMs} ms`
    throw new AdminError('refused', `the shortest time between two ledgers would be above the longest (${inForce})`)
  }
  throw new AdminError('bad-request', `${wanted.name} cannot be ${wanted.value}`)
}
