/**
 * Makes a node behind a NAT reachable through relays. It chooses a few relays among the directly connected peers,
 * preferring validators, holds a reservation at each, and supplies the relayed addresses that the node announces. A
 * lost relay is replaced immediately.
 */

import type { CircuitRelayTransportComponents } from '@libp2p/circuit-relay-v2'
import type { Transport } from '@libp2p/interface'
import { BoundedMap } from '../../base/collections/index.js'
import type { PublicKey } from '../../model/index.js'
import { type DialAddress, parseConfigured, throughRelay, withoutCircuit } from '../addresses/addresses.js'
import { toPeerId } from '../addresses/peer-id.js'
import type { Context } from '../context.js'
import { createRelayClient, type ReservationStore } from '../patches/relay.js'
import type { Contacts } from '../peers/contacts.js'
import type { Peer } from '../peers/link.js'
import type { Peers } from '../peers/peers.js'
import type { NatStatus } from './nat-status.js'

const ADDRESSES_PER_RELAY = 2
/** A relay that refused is asked again after this time. */
const RETRY_MS = 5000

export interface RelaysParts extends Context {
  peers: Peers
  contacts: Contacts
  nat: NatStatus
}

/** A reservation at a relay. */
export interface HeldRelay {
  publicKey: PublicKey
  /** ms since the epoch. */
  since: number
  /** Transports at which this node is reached through it. */
  addresses: string[]
}

/** Holds `relayCount` reservations while this node needs relays. */
export class Relays {
  readonly #parts: RelaysParts
  readonly #held = new Map<PublicKey, HeldRelay>()
  readonly #retryAtMs: BoundedMap<PublicKey, number>
  /** The relays that the operator named. If there are any, no others are used. */
  readonly configured: DialAddress[]
  #store: ReservationStore | null = null
  #asking: Promise<void> | null = null

  constructor(parts: RelaysParts) {
    this.#parts = parts
    this.#retryAtMs = new BoundedMap(parts.limits.maxKnownPeers)
    const { options, log, limits, peers, events } = parts
    this.configured = parseConfigured(options.relays.map(withoutCircuit), log, limits.maxAddressLength)
    for (const name of ['peer:connect', 'peer:ready', 'peer:disconnect'] as const) events.on(name, () => this.check())
    peers.events.on('status', ({ status }) => {
      if (status.relay) this.check()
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

  /** Transports to announce; empty while this node can be dialled. */
  addresses(): string[] {
    if (!this.#parts.nat.needsRelays) return []
    return [...new Set(this.held().flatMap(({ addresses }) => addresses))]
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
    if (this.#asking !== null || !this.#parts.nat.needsRelays) return
    const relay = this.#choose()
    if (relay === undefined || !this.#hasRoomFor(relay.publicKey)) return
    this.#asking = this.#reserve(relay).finally(() => {
      this.#asking = null
      this.check()
    })
  }

  /** A validator replaces a stranger, who might relay nothing. */
  #hasRoomFor(relay: PublicKey): boolean {
    const { options, members } = this.#parts
    if (this.#held.size < options.relayCount) return true
    return options.relays.length === 0 && members.isValidator(relay) && this.#heldStranger() !== undefined
  }

  #heldStranger(): PublicKey | undefined {
    return [...this.#held.keys()].find((key) => !this.#parts.members.isValidator(key))
  }

  /** Prefers validators. Each node orders them differently, which spreads the load. */
  #choose(): Peer | undefined {
    const nowMs = performance.now()
    const { self, options, members } = this.#parts
    const isConfigured = (peer: PublicKey): boolean =>
      this.configured.some(({ transport }) => members.configuredAddresses(peer).includes(transport))
    const rank = ({ publicKey }: Peer): string => {
      const mixed = Number.parseInt(publicKey.slice(0, 8), 16) ^ Number.parseInt(self.slice(0, 8), 16)
      return `${isConfigured(publicKey) ? 0 : 1}${members.isValidator(publicKey) ? 0 : 1}${(mixed >>> 0).toString(16).padStart(8, '0')}`
    }
    return this.#parts.peers
      .all()
      .filter(({ publicKey, status, primary }) => {
        if (primary.relayed || this.#held.has(publicKey) || (this.#retryAtMs.get(publicKey) ?? 0) > nowMs) return false
        return options.relays.length > 0 ? isConfigured(publicKey) : status.relay
      })
      .sort((a, b) => (rank(a) < rank(b) ? -1 : 1))[0]
  }

  async #reserve(relay: Peer): Promise<void> {
    const { publicKey } = relay
    const { log } = this.#parts
    try {
      await this.#store?.addRelay(toPeerId(publicKey), 'configured')
      const addresses = this.#parts.contacts
        .ofRelay(relay)
        .slice(0, ADDRESSES_PER_RELAY)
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
