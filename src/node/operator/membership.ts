/** Shows the agreed config to operators, and takes their wishes to change it. */

import {
  AdminError,
  type ConfigView,
  type InvitationRequest,
  type PendingChangeView,
  type UnlRow,
  type UnlView,
  type WishRequest,
  type WishResult
} from '../../admin/index.js'
import { CodecError, configHashOf, LIMITS } from '../../codec/index.js'
import { quorumOf } from '../../consensus/quorum.js'
import type { ConfigWish, ConsensusConfig, PublicKey } from '../../consensus/types.js'
import { isFulfilled, targetOfWish } from '../../consensus/wishes.js'
import { findKeyFault } from '../../crypto/index.js'
import { abbreviate } from '../../format.js'
import { prepareApproval } from './deploys.js'
import { type NodeView, quorumStatus } from './node-view.js'
import type { PendingChange } from './wishes.js'

function roleOf(node: NodeView): 'validator' | 'observer' {
  return node.driver.isValidator ? 'validator' : 'observer'
}

function viewChange(node: NodeView, change: PendingChange): PendingChangeView {
  const missing = node.chain.agreed.unl.filter((key) => !change.supporters.includes(key))
  return { ...change, missing, needed: node.driver.quorum }
}

/** Lists the pending changes with their supporters. */
export function pendingChanges(node: NodeView): PendingChangeView[] {
  return node.wishes.pending(node.chain.agreed, node.publicKey).map((change) => viewChange(node, change))
}

export function viewConfig(node: NodeView): ConfigView {
  const { agreed } = node.chain
  return {
    role: roleOf(node),
    agreed,
    hash: configHashOf(agreed),
    quorum: quorumStatus(node),
    pending: pendingChanges(node)
  }
}

export function viewUnl(node: NodeView): UnlView {
  const { publicKey } = node
  const { agreed } = node.chain
  const pending = pendingChanges(node).filter(({ wish }) => 'key' in wish)
  const connected = node.network.connected().filter((key) => !agreed.unl.includes(key))
  const wished = pending.map(({ wish }) => targetOfWish(wish)).filter((key) => !agreed.unl.includes(key))
  const self = agreed.unl.includes(publicKey) ? [] : [publicKey]
  const observers = [...new Set([...self, ...connected, ...wished])].sort()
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
  const change = pending.find(({ wish }) => targetOfWish(wish) === key)
  return {
    publicKey: key,
    role: node.chain.agreed.unl.includes(key) ? 'validator' : 'observer',
    self,
    connected: self || peer.connected,
    synced: self ? !node.catchUp.active && node.executor.diverged === null : isSynced(node, key),
    seq,
    change: change === undefined ? null : change.wish.kind === 'add-validator' ? 'add' : 'remove'
  }
}

function isSynced(node: NodeView, key: PublicKey): boolean | null {
  const { seq } = node.network.peer(key)
  return seq === null ? null : seq >= node.closes.oldestSynced(node.driver.tip.seq)
}

/** Records or withdraws the operator's wish. Throws AdminError 'refused' with the reason. */
export async function wish(node: NodeView, { wish: wanted, force = false }: WishRequest): Promise<WishResult> {
  const notes: string[] = []
  if (!isFulfilled(wanted, node.chain.agreed)) {
    if (!node.driver.isValidator) return { outcome: 'not-counted', change: null, notes }
    checkPossible(node, wanted)
    if (wanted.kind === 'program') await prepareApproval(node, wanted.hash)
    const danger = wanted.kind === 'program' ? null : findDanger(node, wanted)
    if (danger !== null && !force) throw new AdminError('refused', danger)
    if (danger !== null) notes.push(danger)
  }
  try {
    const revoked = wanted.kind === 'remove-validator' ? await node.invitations.revoke(wanted.key) : 0
    const added = await node.wishes.add(wanted, node.chain.agreed)
    const outcome = added === 'in-force' && revoked > 0 ? 'taken-back' : added
    if (wanted.kind === 'program') {
      await node.programs.prune()
      node.driver.inputsWaiting()
    }
    node.log.info({ wish: wanted, force }, `the operator's wish is ${outcome.replace('-', ' ')}`)
    const change = node.wishes.pending(node.chain.agreed, node.publicKey).find((known) => isSame(known.wish, wanted))
    return { outcome, change: change === undefined ? null : viewChange(node, change), notes }
  } catch (error) {
    if (error instanceof CodecError) throw new AdminError('bad-request', error.message)
    throw error
  }
}

export async function approveInvitation(
  node: NodeView,
  request: InvitationRequest
): Promise<{ holder: PublicKey | null }> {
  if (!node.driver.isValidator) throw new AdminError('refused', 'this node is an observer: only validators invite')
  if (node.config.network.restrict) {
    throw new AdminError(
      'refused',
      'with "restrict" this node admits no unknown key: invite on another, then list the key in "observers" and `unl add` it'
    )
  }
  return { holder: await node.invitations.approve(request) }
}

function isSame(a: ConfigWish, b: ConfigWish): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

function checkPossible(node: NodeView, wanted: ConfigWish): void {
  const fault = wanted.kind === 'add-validator' ? findKeyFault(wanted.key) : null
  if (fault !== null) throw new AdminError('bad-request', `that key can be no validator's: it ${fault}`)
  if (node.wishes.isPossible(wanted, node.chain.agreed)) return
  const { unl, minRoundtimeMs, roundtimeMs } = node.chain.agreed
  if (wanted.kind === 'remove-validator') {
    throw new AdminError('refused', 'no validator would be left: add another one before this one is removed')
  }
  if (wanted.kind === 'add-validator') {
    throw new AdminError('refused', `there are ${unl.length} validators, and ${LIMITS.validators} is the most`)
  }
  if (wanted.kind !== 'set') return
  if (wanted.name === 'roundtimeMs' || wanted.name === 'minRoundtimeMs') {
    const inForce = `in force are ${minRoundtimeMs} to ${roundtimeMs} ms`
    throw new AdminError('refused', `the shortest time between two ledgers would be above the longest (${inForce})`)
  }
  throw new AdminError('bad-request', `${wanted.name} cannot be ${wanted.value}`)
}

/** Why the change would harm the network as far as this node can see, or null. */
function findDanger(node: NodeView, wanted: ConfigWish): string | null {
  const unready = wanted.kind === 'add-validator' ? findUnready(node, wanted.key) : null
  return unready ?? findLostQuorum(node, node.wishes.preview(wanted, node.chain.agreed))
}

/** Why a node should not become a validator now, or null. */
function findUnready(node: NodeView, key: PublicKey): string | null {
  const peer = node.network.peer(key)
  if (!peer.connected) {
    const why = peer.lastError === null ? '' : ` (${peer.lastError})`
    return `${abbreviate(key)} is not connected to this node${why}: start it as an observer first`
  }
  if (isSynced(node, key) === true) return null
  const reached = peer.seq === null ? '' : `: it is at ledger ${peer.seq} of ${node.driver.tip.seq}`
  return `${abbreviate(key)} is not in sync yet${reached}; wait until it is`
}

/** Returns an objection if the connected validators are no quorum under `next`, and otherwise null. */
function findLostQuorum(node: NodeView, next: ConsensusConfig): string | null {
  const connected = new Set([...node.network.connected(), node.publicKey])
  const present = next.unl.filter((key) => connected.has(key))
  const needed = quorumOf(next.unl.length, next.threshold)
  if (present.length >= needed) return null
  const absent = next.unl.filter((key) => !connected.has(key)).map(abbreviate)
  return `the network would stand still: of ${next.unl.length} validators then, ${needed} are needed to close a ledger and ${present.length} are in touch (not ${absent.join(', ')})`
}
