/**
 * Finds a relay for two nodes that cannot dial each other. Reachability belongs to a pair: a node with only IPv4 and one
 * with only IPv6 are both public, and the few relays that each has chosen for itself need not be within the other's reach.
 *
 * A relay that lists a node among its peers is a candidate for both ends. If that node stays out of reach, this one dials
 * it through the relay. If it is a validator, this node also reserves there, so that the validator's own dial succeeds.
 * Nothing happens before a direct dial has failed, so a network in which all reach all pays nothing. Two observers do not
 * need each other, and are left out, because their pairs would grow with the square of their number.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import type { AddressBook } from '../addresses/address-book.ts'
import type { Context } from '../context.ts'
import type { Dialer } from '../dialing/dialer.ts'
import type { Contacts } from '../peers/contacts.ts'
import type { Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import type { Relays } from './relays.ts'

export interface CommonRelaysParts extends Context {
  peers: Peers
  book: AddressBook
  contacts: Contacts
  dialer: Dialer
  relays: Relays
}

/** A node that has just started reaches one peer before the others. Direct dials get this long to follow. */
const DIRECT_FIRST_MS = 2500

export class CommonRelays {
  readonly #parts: CommonRelaysParts
  /** When each node that is not connected was first listed by a relay, by `activeNow`. */
  readonly #listedMs: BoundedMap<PublicKey, number>

  constructor(parts: CommonRelaysParts) {
    this.#parts = parts
    this.#listedMs = new BoundedMap(parts.limits.maxKnownPeers)
    parts.peers.events.on('connect', ({ publicKey }) => this.#listedMs.delete(publicKey))
  }

  /** `reporter` says that it is connected to `node`. */
  hear(reporter: Peer, node: PublicKey): void {
    const { self, members, peers, book, contacts, dialer, relays } = this.#parts
    if (!reporter.status.relay || reporter.primary.relayed || peers.get(node) !== undefined) return
    const isWanted = members.isTrusted(node) || (members.isValidator(self) && book.has(node))
    if (!isWanted || activeNow() - this.#listedMs.touch(node, activeNow) < DIRECT_FIRST_MS) return
    const known = book.known(node)
    if (known.length > 0 && known.every(({ failures }) => failures === 0)) return
    if (members.isValidator(node)) relays.reserveAlsoAt(reporter)
    if (contacts.addThrough(reporter, node)) dialer.hearOf(node, true)
  }
}
