/**
 * Makes a node reachable through relays. It chooses a few relays among the directly connected peers, preferring
 * validators, holds a reservation at each, and supplies the relayed addresses that the node announces. A lost relay is
 * replaced immediately. A public node does this too, because some peer may lack its address family, or be kept out by its
 * firewall. A reservation costs one request, and nothing more until somebody uses it.
 */

import type { CircuitRelayTransportComponents } from '@libp2p/circuit-relay-v2'
import type { Transport } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { type DialAddress, parseConfigured, throughRelay, withoutCircuit } from '../addresses/addresses.ts'
import { toPeerId } from '../addresses/peer-id.ts'
import { isPublicRealm, onePerRealm, realmOf } from '../addresses/realms.ts'
import type { Context } from '../context.ts'
import { createRelayClient, type ReservationStore } from '../patches/relay.ts'
import type { Contacts } from '../peers/contacts.ts'
import type { Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import type { RelayInfo } from '../types.ts'
import type { NatStatus } from './nat-status.ts'

/** A relay that lies in more realms than this gets one address for each. */
const ADDRESSES_PER_RELAY = 2
/** The most further reservations at nodes outside the UNL, of which there may be any number. */
const MAX_FURTHER_STRANGERS = 8
/** A relay that refused is asked again after this time. */
const RETRY_MS = 5000

export interface RelaysParts extends Context {
  peers: Peers
  contacts: Contacts
  nat: NatStatus
}

/** A reservation at a relay. Its addresses are transports, without this node's peer id. */
type HeldRelay = Omit<RelayInfo, 'peerId'>

/** Holds `relayCount` reservations, and further ones for validators that none of those serves. */
export class Relays {
  readonly #parts: RelaysParts
  readonly #held = new Map<PublicKey, HeldRelay>()
  /** The relays of `reserveAlsoAt`. They are not announced, because the validator in question finds them by itself. */
  readonly #further = new Set<PublicKey>()
  readonly #retryAtMs: BoundedMap<PublicKey, number>
  /** The relays that the operator named. If there are any, no others are used. */
  readonly configured: DialAddress[]
  #store: ReservationStore | null = null
  #asking: Promise<void> | null = null

  constructor(parts: RelaysParts) {
    this.#parts = parts
    this.#retryAtMs = new BoundedMap(parts.limits.maxKnownPeers)
    const { options, log, peers, events } = parts
    this.configured = parseConfigured(options.relays.map(withoutCircuit), log)
    for (const name of ['peer:connect', 'peer:ready', 'peer:disconnect'] as const) events.on(name, () => this.check())
    peers.events.on('status', (peer) => {
      if (this.#mayAsk(peer) && this.#isWanted(peer.publicKey)) this.check()
    })
  }

  /** The transport for libp2p. */
  readonly createTransport = (components: CircuitRelayTransportComponents): Transport => {
    const { transport, store } = createRelayClient(components, this.#parts.limits)
    this.#store = store
    return transport
  }

  held(): HeldRelay[] {
    return [...this.#held.values()]
  }

  /**
   * The transports to announce beside this node's `direct` addresses. Peers try relays before untested direct addresses,
   * so a node that can be dialled announces them only for the parts of the internet in which it has no address.
   */
  addresses(direct: readonly string[]): string[] {
    const all = this.held().flatMap(({ addresses }) => addresses)
    if (this.#parts.nat.needsRelays) return [...new Set([...onePerRealm(all), ...all])]
    if (all.length === 0 || this.#parts.options.announce.length > 0) return []
    const own = direct.map(realmOf)
    // A relay's name may stand for the same family as this node's address.
    if (own.some(isPublicRealm)) own.push('name')
    return onePerRealm(all).filter((address) => isPublicRealm(realmOf(address)) && !own.includes(realmOf(address)))
  }

  /** Reserves at a relay that reaches a validator which this node does not, unless the operator's settings forbid it. */
  reserveAlsoAt(relay: Peer): void {
    const { options, members } = this.#parts
    if (options.relayCount === 0 || !this.#mayAsk(relay)) return
    const strangers = [...this.#further].filter((key) => !members.isValidator(key))
    if (!members.isValidator(relay.publicKey) && strangers.length >= MAX_FURTHER_STRANGERS) return
    this.#further.add(relay.publicKey)
    this.check()
  }

  /** Drops lost reservations and requests missing ones. Runs every second, and when a peer comes or goes. */
  check(): void {
    if (this.#parts.tasks.signal.aborted) return
    for (const { publicKey } of this.held()) {
      if (this.#store?.hasReservation(toPeerId(publicKey)) === true) continue
      this.#held.delete(publicKey)
      this.#parts.log.info({ relay: publicKey }, 'a relay is lost')
      this.#parts.events.emit('self:addresses', null)
    }
    for (const key of this.#further) if (this.#parts.peers.get(key) === undefined) this.#further.delete(key)
    if (this.#asking !== null) return
    const candidates = this.#parts.peers.all().filter((peer) => this.#mayAsk(peer) && this.#isWanted(peer.publicKey))
    const relay = this.#choose(candidates)
    if (relay === undefined) return
    this.#asking = this.#reserve(relay).finally(() => {
      this.#asking = null
      this.check()
    })
  }

  #isWanted(relay: PublicKey): boolean {
    return this.#hasRoomFor(relay) || (this.#further.has(relay) && !this.#store?.hasReservation(toPeerId(relay)))
  }

  /** Whether the operator's settings allow a reservation at this relay. */
  mayUse(relay: PublicKey): boolean {
    const { options } = this.#parts
    return options.relayCount > 0 && (options.relays.length === 0 || this.#isConfigured(relay))
  }

  #mayAsk({ publicKey, status, primary }: Peer): boolean {
    if (primary.relayed || this.#held.has(publicKey)) return false
    if ((this.#retryAtMs.get(publicKey) ?? 0) > performance.now()) return false
    return this.#parts.options.relays.length === 0 ? status.relay : this.#isConfigured(publicKey)
  }

  #isConfigured(relay: PublicKey): boolean {
    return this.configured.some(({ transport }) => this.#parts.members.configuredAddresses(relay).includes(transport))
  }

  /** A validator replaces a stranger, who might relay nothing. */
  #hasRoomFor(relay: PublicKey): boolean {
    const { options, members } = this.#parts
    if (this.#held.size < options.relayCount) return true
    return options.relays.length === 0 && members.isValidator(relay) && this.#heldStranger() !== undefined
  }

  #heldStranger(): PublicKey | undefined {
    return this.#held.keys().find((key) => !this.#parts.members.isValidator(key))
  }

  /** Prefers validators. Each node orders them differently, which spreads the load. */
  #choose(candidates: Peer[]): Peer | undefined {
    const { self, members } = this.#parts
    const rank = ({ publicKey }: Peer): string => {
      const mixed = Number.parseInt(publicKey.slice(0, 8), 16) ^ Number.parseInt(self.slice(0, 8), 16)
      return `${members.isValidator(publicKey) ? 0 : 1}${(mixed >>> 0).toString(16).padStart(8, '0')}`
    }
    return candidates.sort((a, b) => (rank(a) < rank(b) ? -1 : 1))[0]
  }

  async #reserve(relay: Peer): Promise<void> {
    const { publicKey } = relay
    const { log } = this.#parts
    try {
      await this.#store?.addRelay(toPeerId(publicKey), 'configured')
      if (!this.#hasRoomFor(publicKey)) return
      const all = this.#parts.contacts.ofRelay(relay)
      const needed = onePerRealm(all)
      const addresses = [...new Set([...needed, ...all])]
        .slice(0, Math.max(needed.length, ADDRESSES_PER_RELAY))
        .map((transport) => throughRelay(transport, publicKey))
      this.#held.set(publicKey, { publicKey, since: Date.now(), addresses })
      this.#retryAtMs.delete(publicKey)
      const stranger = this.#held.size > this.#parts.options.relayCount ? this.#heldStranger() : undefined
      if (stranger !== undefined) this.#held.delete(stranger)
      log.info({ relay: publicKey }, 'this node can be reached through a relay')
      this.#parts.events.emit('self:addresses', null)
    } catch (error) {
      if (this.#parts.tasks.signal.aborted) return
      this.#retryAtMs.set(publicKey, performance.now() + RETRY_MS)
      log.debug({ err: error, relay: publicKey }, 'a relay did not take this node')
    }
  }
}
