/**
 * A single dial attempt for dialer.ts: connects to one address, waits for the hello handshake, and classifies the
 * outcome, so that the dialer can decide whether to retry, or to forget the address.
 */

import type { Multiaddr } from '@multiformats/multiaddr'
import type { PublicKey } from '../../base/model/index.ts'
import { isRelayed } from '../addresses/addresses.ts'
import { toPeerId, toPublicKey } from '../addresses/peer-id.ts'
import { realmOf } from '../addresses/realms.ts'
import type { Context } from '../context.ts'
import { classifyDialError, type DialOutcome } from '../dial-outcome.ts'
import type { Endpoint } from '../endpoint.ts'
import { describeDialError } from '../errors.ts'
import type { Peers } from '../peers/peers.ts'
import { rankOf } from './backoff.ts'
import type { Target } from './dial-target.ts'

interface DialResult {
  /** The peer's key, if it has passed hello. */
  key: PublicKey | null
  /** A connection was established, even if hello then failed. */
  connected: boolean
  /** Another node than the expected one answered. */
  wrongNode: boolean
  /** The address leads to this node itself. */
  self: boolean
}

/** Dials one address and waits for hello. A failure is recorded in `target`. */
export async function dialOnce(
  { endpoint, peers, members, tasks, limits, self }: Context & { endpoint: Endpoint; peers: Peers },
  targets: ReadonlyMap<string, Target>,
  target: Target,
  address: Multiaddr,
  turn?: AbortSignal
): Promise<DialResult> {
  const record = (outcome: DialOutcome): void => {
    const failed = { address: address.toString().replace(/\/p2p\/[^/]+$/, ''), outcome, atMs: Date.now() }
    const others = target.failedDials.filter((each) => each.address !== failed.address)
    target.failedDials = [...others, failed].slice(-limits.maxAddressesPerPeer)
  }
  let connected = false
  try {
    const signal = turn === undefined ? tasks.signal : AbortSignal.any([tasks.signal, turn])
    const force = target.key !== null && peers.isStale(target.key)
    const connection = await endpoint.dial(address, signal, { force, isUrgent: rankOf(target, members) < 2 })
    connected = true
    const key = await peers.admit(connection)
    if (key === null) {
      const remote = toPublicKey(connection.remotePeer)
      const postponed = remote === null ? undefined : targets.get(remote)
      if (postponed !== undefined && postponed !== target) {
        // After a refusal at hello, the address gets the same backoff as its node.
        target.notBeforeMs = Math.max(target.notBeforeMs, postponed.notBeforeMs)
        target.lastError = postponed.lastError
      }
      record('broken-off')
      target.lastError ??= { text: 'the peer closed the connection before hello was complete', atMs: Date.now() }
    }
    return { key, connected, wrongNode: false, self: false }
  } catch (error) {
    const words = describeDialError(error)
    // The error may name the relay's address, which an operator would take for the peer's.
    const text = isRelayed(address.toString()) ? `through a relay: ${words}` : words
    const outcome = classifyDialError(words)
    const isOwn = outcome === 'wrong-node' && words.includes(toPeerId(self).toString())
    // Peers also announce addresses that only work at their place, such as that of Docker's bridge. A failure there
    // says nothing about the peer, and must not hide what another address has shown in this round.
    const isAside = isOwn || (outcome === 'no-route' && realmOf(address.toString()) === 'private')
    if (!isAside || target.tried.size <= 1 || target.lastError === null)
      target.lastError = { text: isOwn ? 'its address leads to this node itself' : text, atMs: Date.now() }
    // A dial that gave way to a better address has shown nothing.
    if (turn?.aborted !== true) record(isOwn ? 'self' : outcome)
    return { key: null, connected, wrongNode: outcome === 'wrong-node', self: outcome === 'self' }
  }
}
