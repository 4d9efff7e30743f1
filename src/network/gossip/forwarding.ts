/**
 * Routes gossip around a missing connection. Authors send each message directly to their peers, and there is no mesh,
 * so two validators without a connection (a "cut") would not hear each other. Each node reports the validators that it
 * cannot reach, and up to three validators that reach both ends forward each message across. intake.ts asks this file
 * for every accepted message while there is a cut.
 */

import type { PublicKey } from '../../base/model/index.ts'

/** Several nodes forward each message, because one of them may be silent or hostile. */
const MAX_FORWARDERS = 3

export interface Reach {
  publicKey: PublicKey
  /** Members of the UNL to which the peer says that it has no connection. */
  unreached: readonly PublicKey[]
}

/**
 * Returns the peers that `from` cannot reach and to which this node must forward its message.
 * The validators that reach both ends rank themselves by distance from the message id. This spreads the work without
 * coordination.
 */
export function chooseForwards(
  self: PublicKey,
  from: Reach,
  peers: readonly Reach[],
  members: readonly PublicKey[],
  id: Uint8Array
): PublicKey[] {
  const chosen: PublicKey[] = []
  for (const peer of peers) {
    if (peer.publicKey === from.publicKey) continue
    const isCut = from.unreached.includes(peer.publicKey) || peer.unreached.includes(from.publicKey)
    if (isCut && isMyTurn(self, from, peer, members, id)) chosen.push(peer.publicKey)
  }
  return chosen
}

function isMyTurn(self: PublicKey, from: Reach, to: Reach, members: readonly PublicKey[], id: Uint8Array): boolean {
  // Only validators forward.
  if (!members.includes(self)) return false
  const mine = distance(self, id)
  let nearer = 0
  for (const member of members) {
    if (member === self || member === from.publicKey || member === to.publicKey) continue
    if (from.unreached.includes(member) || to.unreached.includes(member)) continue
    if (distance(member, id) < mine && ++nearer >= MAX_FORWARDERS) return false
  }
  return true
}

function distance(member: PublicKey, id: Uint8Array): number {
  const own = Number.parseInt(member.slice(0, 8), 16)
  const message = ((id[0] ?? 0) << 24) | ((id[1] ?? 0) << 16) | ((id[2] ?? 0) << 8) | (id[3] ?? 0)
  return (own ^ message) >>> 0
}
