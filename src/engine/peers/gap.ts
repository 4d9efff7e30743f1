/**
 * A recovery is a ledger with which operators replace the validators of a network that has lost its quorum. It has no
 * certificate, so each operator must accept it by its hash, and it may abandon ledgers that some nodes hold.
 *
 * Two nodes may talk only if they accept the same recoveries, and neither holds abandoned ledgers. These pure functions
 * find the recovery that separates two nodes (a "gap"), and tell the operator what to do about it.
 */

import type { Hash } from '../../base/model/index.ts'
import type { SelfDescription } from '../../network/index.ts'

export type Standing = Pick<SelfDescription, 'seq' | 'recoveries'>

/** A recovery that keeps a node out. */
export interface RecoveryGap {
  hash: Hash
  /** 0 while the other side has only accepted the recovery, and has yet to fetch it. */
  seq: number
  /** The node has a ledger in the place of the recovery. */
  isAbandoned: boolean
}

/** Returns what `guest` must accept before `host` talks with it, or null. */
export function findGap(host: Standing, guest: Standing): RecoveryGap | null {
  const ofGuest = new Map(guest.recoveries?.map(({ hash, seq }) => [hash, seq]))
  const ofHost = host.recoveries ?? []
  const held = ofHost.filter(({ seq }) => seq > 0).sort((a, b) => a.seq - b.seq)
  // Two chains that share a recovery share everything before it.
  const first = held[held.findLastIndex(({ hash, seq }) => ofGuest.get(hash) === seq) + 1]
  if (first !== undefined && guest.seq >= first.seq) return { ...first, isAbandoned: true }
  const unnamed = [...held, ...ofHost].find(({ hash }) => !ofGuest.has(hash))
  return unnamed === undefined ? null : { ...unnamed, isAbandoned: false }
}

/**
 * Returns a message for the guest's operator. It must fit the 256 characters of a handshake refusal, which older
 * releases show too.
 */
export function describeGap({ hash, seq, isAbandoned }: RecoveryGap): string {
  const remedy = `if the operators confirm that, stop ${isAbandoned ? 'and back up ' : ''}the refused node and run: hp-p2p recover <dir> --accept ${hash}`
  if (isAbandoned) return `a recovery abandoned your ledgers from ${seq} on; ${remedy} --discard`
  if (seq === 0) return `the network is being recovered with new validators; ${remedy}`
  return `the network was recovered with new validators at ledger ${seq}; ${remedy}`
}

/**
 * Returns a message for the operator of `join`, or null if the peer and the joining node accept the same recoveries.
 */
export function describeJoinGap(peer: Standing, accepted: readonly Hash[]): string | null {
  const named = (peer.recoveries ?? []).map(({ hash }) => hash)
  const missing = named.filter((hash) => !accepted.includes(hash))
  if (missing.length > 0) {
    const flags = missing.map((hash) => `--recovery ${hash}`).join(' ')
    return `the node says that this network was recovered: its validators were replaced without a quorum. Ask operators whom you trust for the hash. If they confirm it, repeat the command with ${flags}`
  }
  const unknown = accepted.find((hash) => !named.includes(hash))
  if (unknown === undefined) return null
  return `the node does not know the recovery ${unknown}: check --recovery, or join through a node that has accepted it`
}
