/**
 * Enforces the limits on connections and on observers (peers that are not validators), once a peer's key is known.
 * Trusted peers, which are the validators and the configured peers, are admitted even when the node is full. It then
 * evicts an untrusted peer from the IP address that has the most connections, so that one address cannot take all
 * slots. protocols/greeter.ts calls this for each new connection, and again during the hello handshake.
 */

import type { Connection } from '@libp2p/interface'
import type { PublicKey } from '../base/model/index.ts'
import { isRelayed } from './addresses/addresses.ts'
import { chooseEvicted, groupOf } from './addresses/eviction.ts'
import type { Context } from './context.ts'
import type { Dialer } from './dialing/dialer.ts'
import { remoteOf } from './patches/socket.ts'
import type { HelloDecision } from './peers/hello.ts'
import type { Link, Peer } from './peers/link.ts'
import type { Peers } from './peers/peers.ts'
import { isRestricted, RESTRICTED } from './peers/restriction.ts'
import type { PeerScores } from './scores.ts'

export interface AdmissionParts extends Context {
  peers: Peers
  scores: PeerScores
  dialer: Dialer
}

/** Decides which connections and peers this node accepts, and which it evicts for them. */
export class Admission {
  readonly #parts: AdmissionParts

  constructor(parts: AdmissionParts) {
    this.#parts = parts
  }

  /** Returns why a new connection is closed before hello, or null. */
  refuseConnection(connection: Connection, publicKey: PublicKey): string | null {
    const { peers, scores, limits } = this.#parts
    if (connection.direction === 'inbound' && !this.#findSlot(connection, publicKey))
      return 'there are too many connections'
    const count = peers.links().filter((link) => link.publicKey === publicKey).length
    if (count < limits.maxConnectionsPerPeer && !scores.isBanned(publicKey)) return null
    return 'the peer has too many connections or is banned'
  }

  /** This runs after the handshake, because the peer's key decides whether it may evict another connection. */
  #findSlot(connection: Connection, publicKey: PublicKey): boolean {
    const { peers, limits } = this.#parts
    const isTrusted = this.#parts.members.isTrusted(publicKey)
    const remote = remoteOf(connection)
    // The strangers of a closed node compete only with each other: they neither keep out a guest, nor evict one.
    const isStranger = this.isRestricted(publicKey)
    const strangers = peers.links().filter((link) => this.isRestricted(link.publicKey))
    const links = isStranger ? peers.links() : peers.links().filter((link) => !strangers.includes(link))
    if (!isTrusted && !isRelayed(remote)) {
      const group = groupOf(remote)
      const count = links.filter(({ connection }) => groupOf(remoteOf(connection)) === group).length
      if (count >= limits.maxConnectionsPerAddress) return false
    }
    if (!peers.isFull()) return true
    const chooseAmong = (among: Link[], newcomer: string | null): Link | null => {
      const others = among.filter((link) => !link.isLeaving && !this.#parts.members.isTrusted(link.publicKey))
      return chooseEvicted(others, ({ connection }) => remoteOf(connection), newcomer)
    }
    const link = isStranger
      ? chooseAmong(strangers, remote)
      : (chooseAmong(strangers, null) ?? chooseAmong(links, isTrusted ? null : remote))
    if (link === null) return isTrusted
    if (peers.get(link.publicKey)?.primary === link) this.#evict(link.publicKey)
    else peers.cut(link, new Error('there are too many connections'))
    return true
  }

  /** True if this node is closed (`restrict`), and the peer is not among those that it admits. */
  isRestricted(peer: PublicKey): boolean {
    return isRestricted(this.#parts, peer)
  }

  /** Returns the refusal to send in the hello handshake, or null if there is room for the peer. */
  refuse(peer: PublicKey, remote: string): HelloDecision | null {
    if (this.isRestricted(peer)) return RESTRICTED
    if (this.#parts.members.isTrusted(peer) || this.#parts.peers.countObservers() < this.#parts.limits.maxObservers)
      return null
    if (this.#chooseEvictedFor(peer, remote) !== null) return null
    return { accepted: false, code: 'full', reason: 'this node has all the observers that it takes' }
  }

  /** If a new observer exceeds the limit, another observer is evicted. Failing that, the new observer is. */
  makeRoomFor({ publicKey, primary }: Peer): void {
    if (
      this.#parts.members.isTrusted(publicKey) ||
      this.#parts.peers.countObservers() <= this.#parts.limits.maxObservers
    )
      return
    this.#evict(this.#chooseEvictedFor(publicKey, remoteOf(primary.connection)) ?? publicKey)
  }

  /** An evicted peer may come back later. */
  #evict(peer: PublicKey): void {
    const reason = 'this node has no place left, and many connections from your address'
    this.#parts.dialer.postpone(peer, this.#parts.limits.mismatchRedialMs, reason)
    this.#parts.peers.disconnect(peer, 'disconnected', reason)
  }

  #chooseEvictedFor(newcomer: PublicKey, remote: string): PublicKey | null {
    const others = this.#parts.peers
      .all()
      .filter((peer) => peer.publicKey !== newcomer && !this.#parts.members.isTrusted(peer.publicKey))
    return chooseEvicted(others, ({ primary }) => remoteOf(primary.connection), remote)?.publicKey ?? null
  }
}
