import { BoundedMap } from '../../base/collections/index.js'
import type { PublicKey } from '../../model/index.js'
import { WIRE } from '../../model/wire.js'
import type { HelloInfo, LocalNode } from '../types.js'

type Versions = Pick<HelloInfo, 'protocolVersion' | 'newestVersion'>

export function newestOf({ protocolVersion, newestVersion = 0 }: Versions): number {
  return Math.max(protocolVersion, newestVersion)
}

/** Tells a peer why its release is no longer accepted. */
export function describeOutdated(version: number, needed: number): string {
  return `your protocol version ${version} is too old for this network, which needs ${needed}: update hp-p2p`
}

/** Returns the reason for the peer if the two ranges have no version in common, and otherwise null. */
export function findVersionGap(ours: Versions, theirs: Versions): string | null {
  if (newestOf(theirs) < ours.protocolVersion) return describeOutdated(newestOf(theirs), ours.protocolVersion)
  if (theirs.protocolVersion <= newestOf(ours)) return null
  return `your protocol version ${theirs.protocolVersion} is beyond this node's ${newestOf(ours)}: this node needs an update`
}

/**
 * Chooses the versions that a hello offers. Releases of wire 2 and 3 know no ranges, and accept only their own number.
 * The dialler speaks first, so it may learn that number only from a refusal.
 */
export class VersionOffers {
  readonly #node: Pick<LocalNode, 'oldestWire'>
  readonly #exact: BoundedMap<PublicKey, number>

  constructor(node: Pick<LocalNode, 'oldestWire'>, maxPeers: number) {
    this.#node = node
    this.#exact = new BoundedMap(maxPeers)
  }

  /** @param theirs the peer's hello, if it has arrived */
  offerTo(peer: PublicKey, theirs: Versions | null): Required<Versions> {
    if (theirs !== null) {
      if (!theirs.newestVersion && theirs.protocolVersion < WIRE.newest) this.#exact.set(peer, theirs.protocolVersion)
      else this.#exact.delete(peer)
    }
    const oldest = this.#node.oldestWire?.(peer) ?? WIRE.oldest
    return { protocolVersion: Math.max(oldest, this.#exact.get(peer) ?? 0), newestVersion: WIRE.newest }
  }
}
