/**
 * Gets the genesis for `hp-p2p join` from the machine that an address leads to first. A relay carries connections only
 * for nodes that have passed hello, and hello needs the genesis. So for a relayed address, the relay is asked for it. The
 * relay cannot substitute another network, because the node behind it compares the network id in its own hello.
 */

import { peerIdFromString } from '@libp2p/peer-id'
import type { PublicKey } from '../../base/model/index.ts'
import { orElse } from '../../base/util/thrown.ts'
import { needsRelay, withoutCircuit } from '../../network/addresses/addresses.ts'
import { type Network, NetworkError, parseAddress, toPublicKey } from '../../network/index.ts'
import type { AskOptions } from '../../network/protocols/invitation.ts'
import { askForInvitation } from '../../network/protocols/invitation.ts'
import { askForGuests } from '../guests.ts'
import { type Claim, encodeClaim, encodeIntroduction } from './claims.ts'

export interface FirstHop {
  /** The encoded message `Invitation`, which is not checked yet. */
  invitation: Uint8Array
  /** The node that the address names. */
  peer: PublicKey
  relay?: PublicKey
  /** The peer answered only after it had seen the claim. Absent behind a relay, which cannot speak for the peer. */
  neededClaim?: boolean
  /** How long the asking took, which shows how slow the link is. */
  tookMs: number
}

/** @throws NetworkError 'bad-address', 'refused' or 'unreachable' */
export async function askFirstHop(address: string, held: Claim | undefined, options: AskOptions): Promise<FirstHop> {
  const claim = held && encodeClaim(held, 'check')
  const startMs = performance.now()
  const tookMs = () => performance.now() - startMs
  if (!needsRelay(address)) return { ...(await askForInvitation(address, { ...options, claim })), tookMs: tookMs() }
  const peer = keyIn(address)
  if (peer === null) throw new NetworkError('bad-address', `${address} does not end with the peer id of a node`)
  const introduction = claim && encodeIntroduction(peer, claim)
  const { invitation, peer: relay } = await askForInvitation(withoutCircuit(address), { ...options, introduction })
  return { invitation, peer, relay, tookMs: tookMs() }
}

function keyIn(address: string): PublicKey | null {
  const { peerId } = parseAddress(address)
  return orElse(() => toPublicKey(peerIdFromString(peerId ?? '')), null)
}

/** Whether a node admits everybody, or only validators and their guests. */
export type Access = 'open' | 'closed' | 'unknown'

/**
 * Finds out whether the connected peer is closed. Being let in does not prove it open, because a closed node lets in
 * every key that it knows: a validator, a guest, or one that has shown its invitation in an earlier attempt.
 *
 * @param isKeyNew the key was made for this attempt
 */
export async function findAccess(
  network: Pick<Network, 'request'>,
  { peer, neededClaim }: Pick<FirstHop, 'peer' | 'neededClaim'>,
  { isKeyNew, signal }: { isKeyNew: boolean; signal: AbortSignal }
): Promise<Access> {
  if (neededClaim) return 'closed'
  // Behind a relay, the introduction may have made even a new key a guest.
  if (isKeyNew && neededClaim === false) return 'open'
  try {
    return (await askForGuests(network, peer, signal)).isClosed ? 'closed' : 'open'
  } catch {
    signal.throwIfAborted()
    return 'unknown'
  }
}
