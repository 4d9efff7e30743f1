/**
 * The node's side of `hp-p2p peers guests`, `admit` and `expel`. A guest is a node that may connect to a closed network
 * because a validator, its host, vouches for it. governance/guests.ts distributes the lists.
 */

import { checkKey } from '../base/crypto/index.ts'
import type { PublicKey } from '../base/model/index.ts'
import { OBSERVERS_MAX } from '../governance/join/guest-lists.ts'
import { CLOSING_ADVICE } from '../governance/programs/exposure.ts'
import { AdminError, type GuestRow } from './admin-api/index.ts'
import type { NodeView } from './node-view.ts'

export function viewGuests({ guests, heldGuests, invitations, network, publicKey }: NodeView): GuestRow[] {
  const connected = new Set(network.connected())
  const visitors = invitations.visitors().map((visitor) => ({ ...visitor, host: publicKey }))
  const held = heldGuests.own.map((key) => ({ key, host: publicKey, untilMs: 0, isHeld: true as const }))
  return [...guests.lists.list(), ...visitors, ...held].map(({ key, host, untilMs, ...rest }) => ({
    publicKey: key,
    host,
    untilMs: untilMs === 0 ? null : untilMs,
    connected: connected.has(key),
    ...('isHeld' in rest && { isHeld: true as const })
  }))
}

/** Returns a warning for each guest that would lose its only host if `validator` were removed. */
export function describeLostGuests({ config, guests }: NodeView, validator: PublicKey): string[] {
  const all = config.network.restrict ? guests.lists.list() : []
  const lost = all.filter(({ key }) => all.every((other) => other.key !== key || other.host === validator))
  return lost.map(
    ({ key }) =>
      `the removal shuts out the admitted node ${key}: another validator can keep it by \`hp-p2p peers admit\``
  )
}

export async function admitGuest(node: NodeView, publicKey: PublicKey): Promise<{ publicKey: PublicKey }> {
  const fault = checkKey(publicKey)
  if (fault !== null) throw new AdminError('bad-request', `that key cannot be a node's: it ${fault}`)
  const { isValidator } = node.engine.status
  const { own, hosted } = node.heldGuests
  // Any node may list `observers` in its hp.cfg. They get back their access to this node, and become nobody's guests.
  if (own.includes(publicKey) && !(isValidator && hosted.includes(publicKey))) {
    await node.heldGuests.confirm(publicKey)
    return { publicKey }
  }
  if (!isValidator) throw new AdminError('refused', 'this node is an observer: only validators admit nodes')
  if (node.chain.isValidator(publicKey)) throw new AdminError('refused', 'that node is a validator, and needs no host')
  if (!node.guests.lists.hasRoomFor(publicKey))
    throw new AdminError('refused', `this node has admitted ${OBSERVERS_MAX} nodes: \`hp-p2p peers expel\` one first`)
  await node.guests.setObserver(publicKey, true)
  await node.heldGuests.confirm(publicKey)
  node.log.info({ peer: publicKey }, `the operator has admitted node ${publicKey}`)
  return { publicKey }
}

/**
 * Removes a guest, and the operator's approval of it as a validator, which would otherwise count as soon as anybody admits
 * it again. It throws if that node can still connect by other means, so that no script assumes it is shut out.
 */
export async function expelGuest(node: NodeView, publicKey: PublicKey): Promise<{ publicKey: PublicKey }> {
  const revoked = await node.invitations.revoke(publicKey)
  const { agreed } = node.chain
  // For a node that is no validator, the opposite approval only withdraws.
  if (!agreed.unl.includes(publicKey)) await node.approvals.add({ kind: 'remove-validator', key: publicKey }, agreed)
  const wasCandidate = await node.guests.setCandidates([publicKey], false)
  const isHolding = node.heldGuests.hosted.length > 0
  const wasHeld = await node.heldGuests.expel(publicKey)
  if (isHolding || wasHeld) await node.guests.announce()
  const wasGuest = (await node.guests.setObserver(publicKey, false)) || wasCandidate || wasHeld || revoked > 0
  if (wasGuest) node.log.info({ peer: publicKey }, `the operator has expelled node ${publicKey}`)
  const way = checkShutOut(node, publicKey)
  if (way !== null)
    throw new AdminError('refused', `${wasGuest ? 'that node is no longer admitted here, but ' : ''}${way}`)
  if (!wasGuest)
    throw new AdminError('not-found', 'that node is not admitted: `hp-p2p peers guests` lists those that are')
  return { publicKey }
}

/** Returns why the node can still connect, or null if it cannot. */
function checkShutOut({ config, chain, guests }: NodeView, key: PublicKey): string | null {
  if (chain.isValidator(key)) return 'it is a validator: `hp-p2p unl remove` it'
  if (!config.network.restrict) return `this node admits everybody: ${CLOSING_ADVICE}`
  if (config.network.observers.includes(key)) return 'hp.cfg lists it in "observers": take it out, and restart the node'
  const hosts = guests.lists.list().flatMap((guest) => (guest.key === key ? guest.host : []))
  return hosts.length === 0 ? null : `it is admitted by validator ${hosts.join(', ')}, whose operator must expel it`
}
