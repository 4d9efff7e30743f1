/** Negotiates the wire version in the hello handshake. Each side offers a range of versions, and they must overlap. */

import type { PublicKey } from '../../base/model/index.ts'
import { WIRE } from '../../base/model/wire.ts'
import type { HelloInfo, LocalNode } from '../types.ts'

type Versions = Pick<HelloInfo, 'protocolVersion' | 'newestVersion'>

export function newestOf({ protocolVersion, newestVersion = 0 }: Versions): number {
  return Math.max(protocolVersion, newestVersion)
}

/** The code of the refusal that `checkRelease` explains. */
export const OLD_RELEASE = 'old-release'

/**
 * Returns the reason for a peer whose release must not run beside this one, and otherwise null. The wire version cannot
 * tell, because releases 0.9 to 0.13 share one.
 */
export function checkRelease({ agent }: Pick<HelloInfo, 'agent'>): string | null {
  const release = /^hp-p2p\/(0\.(?:\d|1[0-2]))\./.exec(agent)?.[1]
  if (release === undefined) return null
  return `your release ${release} is too old for this node: upgrade all nodes to hp-p2p 0.13 first, or stop them all and upgrade them together`
}

/** Tells a peer why its release is no longer accepted. */
export function describeOutdated(version: number, needed: number): string {
  return `your protocol version ${version} is too old for this network, which needs ${needed}: update hp-p2p`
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
