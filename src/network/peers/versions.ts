/** Negotiates the wire version in the hello handshake. Each side offers a range of versions, and they must overlap. */

import type { PublicKey } from '../../base/model/index.js'
import { OUTDATED_REMEDY, WIRE } from '../../base/model/wire.js'
import type { HelloInfo, LocalNode } from '../types.js'

type Versions = Pick<HelloInfo, 'protocolVersion' | 'newestVersion'>

export function newestOf({ protocolVersion, newestVersion = 0 }: Versions): number {
  return Math.max(protocolVersion, newestVersion)
}

/** Tells a peer why its release is no longer accepted. */
export function describeOutdated(version: number, needed: number): string {
  const remedy = version < WIRE.oldestPeer ? OUTDATED_REMEDY : 'update hp-p2p'
  return `your protocol version ${version} is too old for this network, which needs ${needed}: ${remedy}`
}

/** Returns the reason for the peer if the two ranges have no version in common, and otherwise null. */
export function checkVersionOverlap(ours: Versions, theirs: Versions): string | null {
  if (newestOf(theirs) < ours.protocolVersion) return describeOutdated(newestOf(theirs), ours.protocolVersion)
  if (theirs.protocolVersion <= newestOf(ours)) return null
  return `your protocol version ${theirs.protocolVersion} is beyond this node's ${newestOf(ours)}: this node needs an update`
}

/** The range of versions that a hello offers to a peer. */
export function offerTo(peer: PublicKey, node: Pick<LocalNode, 'oldestWire'>): Required<Versions> {
  return { protocolVersion: Math.max(WIRE.oldestPeer, node.oldestWire?.(peer) ?? 0), newestVersion: WIRE.newest }
}
