/**
 * Validates the addresses that peers report, for themselves and for other nodes, and adds them to the address book.
 * Reports are untrusted, so this file limits how many unknown nodes one peer may introduce, and applies
 * ../addresses/address-rules.ts. A "transport" is a multiaddr without its final /p2p part.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import type { AddressBook } from '../addresses/address-book.ts'
import { checkToldAddresses } from '../addresses/address-rules.ts'
import { ipOf, isLoopback, isRelayed, needsRelay, parseAddress, relayOf, throughRelay } from '../addresses/addresses.ts'
import { toPeerId } from '../addresses/peer-id.ts'
import type { Context } from '../context.ts'
import type { Peer } from './link.ts'
import { originOf } from './origin.ts'
import type { Peers } from './peers.ts'

export interface ContactsParts extends Context {
  peers: Peers
  book: AddressBook
}

/** A peer may report this many nodes that we have never reached. More are probably invented. */
const MAX_UNMET = 64

export class Contacts {
  readonly #parts: ContactsParts
  /** The nodes outside the UNL, by the peer that first reported them. */
  readonly #reportedBy: BoundedMap<PublicKey, Set<PublicKey>>

  constructor(parts: ContactsParts) {
    this.#parts = parts
    this.#reportedBy = new BoundedMap(parts.limits.maxKnownPeers)
    parts.peers.events.on('connect', (peer) => this.#onConnect(peer))
    // An observer may have become a validator.
    parts.peers.events.on('status', ({ publicKey }) => this.#keepValidator(publicKey, false))
  }

  /**
   * Persists a validator's addresses even if this node has never dialled it. After a change of its own address or key,
   * this node must find the validators itself.
   */
  #keepValidator(peer: PublicKey, isChanged: boolean): void {
    if (this.#parts.members.isValidator(peer)) this.#parts.book.keep(peer, isChanged)
  }

  #onConnect({ publicKey, hello, primary: { connection } }: Peer): void {
    const { book } = this.#parts
    this.remember(publicKey, originOf(this.#parts, connection), hello.addresses)
    if (connection.direction !== 'outbound') return
    try {
      book.worked(publicKey, parseAddress(connection.remoteAddr.toString()).transport)
    } catch {
      // Some addresses, such as those of WebRTC, cannot be dialled again.
    }
  }

  /** The full multiaddrs of a peer, best first. */
  of(peer: PublicKey): string[] {
    return this.#parts.book.addresses(peer).map((transport) => `${transport}/p2p/${toPeerId(peer)}`)
  }

  /** The peer's transports whose traffic needs no relay, including WebRTC. */
  directOf(peer: Peer): string[] {
    return this.#parts.book.addresses(peer.publicKey).filter((transport) => !isRelayed(transport))
  }

  /** The transports to announce for a relay: first the one that we dialled, then those that the relay reports. */
  ofRelay({ publicKey, status, primary }: Peer): string[] {
    const { connection } = primary
    const told = status.addresses.filter((address) => !needsRelay(address))
    // A name that this node has dialled itself needs no trust in the relay.
    const used = connection.direction === 'outbound' ? [connection.remoteAddr.toString()] : []
    const dialled = checkToldAddresses(used, publicKey, { isTrusted: true, isLocal: true }, 1)
    const reported = this.#check(told, publicKey, publicKey, originOf(this.#parts, connection))
    const good = [...new Set([...dialled.filter((transport) => !needsRelay(transport)), ...reported])]
    return good.length > 0 ? good : this.#parts.book.addresses(publicKey).filter((transport) => !needsRelay(transport))
  }

  /** Stores a peer's own addresses, and its ports at the IP address that it came from. Returns true if any is new. */
  remember(peer: PublicKey, remote: string, told: readonly string[]): boolean {
    const { maxAddressesPerPeer } = this.#parts.limits
    const good = this.#check(told, peer, peer, remote)
    const ip = isRelayed(remote) ? null : ipOf(remote)
    const seen = told.slice(0, maxAddressesPerPeer).flatMap((address) => {
      const match = /^\/ip[46]\/[^/]+\/tcp\/(\d{1,5})(\/ws)?(\/p2p\/[^/]+)?$/.exec(address)
      if (match === null || ip === null) return []
      return [`/ip${ip.includes(':') ? 6 : 4}/${ip}/tcp/${match[1]}${match[2] ?? ''}`]
    })
    const isNews = this.#add(peer, [...good, ...this.#check(seen, peer, peer, remote).slice(0, 2)])
    this.#keepValidator(peer, isNews)
    return isNews
  }

  /** Stores the addresses reported for another node. Returns whether any is new, or null if none is usable. */
  hear(reporter: Peer, about: PublicKey, addresses: readonly string[]): boolean | null {
    const good = this.#check(addresses, about, reporter.publicKey, originOf(this.#parts, reporter.primary.connection))
    if (good.length === 0 || !this.#mayReport(reporter.publicKey, about)) return null
    const isNews = this.#add(about, good)
    return this.#parts.book.has(about) ? isNews : null
  }

  /** Stores an address of a node through a connected relay. Returns false if it has one through that relay already. */
  addThrough(relay: Peer, node: PublicKey): boolean {
    const relayId = toPeerId(relay.publicKey).toString()
    if (this.#parts.book.addresses(node).some((each) => isRelayed(each) && relayOf(each) === relayId)) return false
    const [transport] = this.ofRelay(relay)
    return transport !== undefined && this.#add(node, [throughRelay(transport, relay.publicKey)])
  }

  /** @param remote where the reporter's connection comes from */
  #check(told: readonly string[], about: PublicKey, reporter: PublicKey, remote: string): string[] {
    const { members, limits } = this.#parts
    const isTrusted = members.isTrusted(reporter)
    // Behind a relay on this machine, a stranger may be anywhere.
    const source = { isTrusted, isLocal: isLoopback(remote) && (isTrusted || !needsRelay(remote)) }
    return checkToldAddresses(told, about, source, limits.maxAddressesPerPeer)
  }

  #mayReport(reporter: PublicKey, about: PublicKey): boolean {
    if (this.#isPinned(about) || this.#parts.book.has(about)) return true
    const told = this.#reportedBy.get(reporter) ?? new Set()
    if (told.size >= MAX_UNMET) {
      for (const each of told) if (!this.#isUnmet(each)) told.delete(each)
      if (told.size >= MAX_UNMET) return false
    }
    this.#reportedBy.set(reporter, told.add(about))
    return true
  }

  /** The address book has the peer, but none of its addresses has ever worked. */
  #isUnmet(peer: PublicKey): boolean {
    return this.#parts.book.has(peer) && this.#parts.book.known(peer).every(({ workedMs }) => workedMs === 0)
  }

  /** A pinned peer is never evicted from the address book. */
  #isPinned(peer: PublicKey): boolean {
    return this.#parts.members.isTrusted(peer) || this.#parts.peers.get(peer) !== undefined
  }

  #add(peer: PublicKey, transports: readonly string[]): boolean {
    const known = new Set(this.#parts.book.addresses(peer))
    const fresh = transports.filter((transport) => !known.has(transport))
    if (fresh.length > 0 || known.size === 0) {
      this.#parts.book.add(peer, fresh, (victim) => !this.#isPinned(victim))
    }
    return fresh.length > 0
  }
}
