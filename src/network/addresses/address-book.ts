/**
 * The persistent address book. For each node it holds a bounded list of addresses with their successes and failures,
 * from which the dialer chooses. peers/contacts.ts validates addresses before they are added. A "transport" is a
 * multiaddr without its final /p2p part.
 */

import type { Datastore } from 'interface-datastore'
import type { Logger } from 'pino'
import * as v from 'valibot'
import type { PublicKey } from '../../base/model/index.ts'
import type { NetworkLimits } from '../limits.ts'
import { PeerRecords } from './records.ts'

export interface KnownAddress {
  transport: string
  /** When a connection to this address last succeeded, in ms since the epoch; 0 for never. */
  workedMs: number
  failures: number
}

const PREFIX = '/hp/addresses/'
const OWN_PREFIX = '/hp/own-addresses/'
const Own = v.array(v.pipe(v.string(), v.maxLength(256)))
const Stored = v.array(v.object({ transport: v.pipe(v.string(), v.maxLength(256)), workedMs: v.number() }))

/**
 * Addresses that have worked survive a restart, and so do all addresses of the peers passed to `keep`. libp2p's peer
 * store cannot be used for this, because each peer overwrites its own entry there.
 */
export class AddressBook {
  readonly #records: PeerRecords
  readonly #ownRecords: PeerRecords
  /** Where this node listened before this start, and no longer does. Newest first. */
  #former: string[] = []
  readonly #limits: NetworkLimits
  readonly #peers = new Map<PublicKey, KnownAddress[]>()
  readonly #kept = new Set<PublicKey>()

  constructor(store: Datastore, limits: NetworkLimits, log: Logger) {
    this.#records = new PeerRecords(store, PREFIX, log)
    this.#ownRecords = new PeerRecords(store, OWN_PREFIX, log)
    this.#limits = limits
  }

  async load(): Promise<void> {
    for await (const [peer, stored] of this.#records.read(Stored)) {
      const known = stored.map((address) => ({ ...address, failures: 0 }))
      this.#peers.set(peer, known.slice(0, this.#limits.maxAddressesPerPeer))
      if (known.some(({ workedMs }) => workedMs === 0)) this.#kept.add(peer)
      if (this.#peers.size >= this.#limits.maxKnownPeers) break
    }
    for await (const [, transports] of this.#ownRecords.read(Own)) this.#former.push(...transports)
  }

  /** Records where this node listens now. The record outlives a change of the node's key. */
  listensAt(transports: readonly string[]): void {
    const most = this.#limits.maxAddressesPerPeer
    this.#former = this.#former.filter((transport) => !transports.includes(transport)).slice(0, most)
    this.#ownRecords.put('0'.repeat(64), [...transports.slice(0, most), ...this.#former])
  }

  /** This node has taken an address of the peer, so the peer may have taken one of this node. */
  tradedWith(peer: PublicKey): void {
    this.add(peer, this.#former)
    this.keep(peer, true)
  }

  peers(): PublicKey[] {
    return [...this.#peers.keys()]
  }

  has(peer: PublicKey): boolean {
    return this.#peers.has(peer)
  }

  /** Orders the addresses by fewest failures, and then by most recent success. */
  known(peer: PublicKey): Readonly<KnownAddress>[] {
    return [...(this.#peers.get(peer) ?? [])].sort((a, b) => a.failures - b.failures || b.workedMs - a.workedMs)
  }

  addresses(peer: PublicKey): string[] {
    return this.known(peer).map((address) => address.transport)
  }

  /** Addresses that never worked are evicted first. `mayEvict` says which peers may be evicted from a full book. */
  add(peer: PublicKey, transports: readonly string[], mayEvict: (peer: PublicKey) => boolean = () => true): void {
    let known = this.#peers.get(peer)
    if (known === undefined) {
      if (this.#peers.size >= this.#limits.maxKnownPeers) {
        const victim = this.#peers.keys().find(mayEvict)
        if (victim === undefined) return
        this.forget(victim)
      }
      known = []
      this.#peers.set(peer, known)
    }
    for (const transport of transports) {
      if (known.some((address) => address.transport === transport)) continue
      if (known.length >= this.#limits.maxAddressesPerPeer) {
        const worst = known.reduce((a, b) => (b.workedMs < a.workedMs ? b : a))
        if (worst.workedMs > 0 && worst.failures === 0) return
        known.splice(known.indexOf(worst), 1)
      }
      known.push({ transport, workedMs: 0, failures: 0 })
    }
  }

  /** Stores the peer's addresses even if none was ever dialled. Without `isChanged`, only the first call writes. */
  keep(peer: PublicKey, isChanged: boolean): void {
    if (!this.#peers.has(peer) || (this.#kept.has(peer) && !isChanged)) return
    this.#kept.add(peer)
    this.#save(peer)
  }

  worked(peer: PublicKey, transport: string): void {
    this.add(peer, [transport])
    const address = this.#peers.get(peer)?.find((each) => each.transport === transport)
    if (address === undefined) return
    address.workedMs = Date.now()
    address.failures = 0
    this.#save(peer)
  }

  failed(peer: PublicKey, transport: string): void {
    const address = this.#peers.get(peer)?.find((each) => each.transport === transport)
    if (address !== undefined) address.failures++
  }

  /** Removes an address at which another node answers. */
  remove(peer: PublicKey, transport: string): void {
    const known = this.#peers.get(peer)
    if (known === undefined) return
    this.#peers.set(
      peer,
      known.filter((address) => address.transport !== transport)
    )
    this.#save(peer)
  }

  forget(peer: PublicKey): void {
    this.#kept.delete(peer)
    if (this.#peers.delete(peer)) this.#records.delete(peer)
  }

  /** Waits for what is being written. */
  async close(): Promise<void> {
    await Promise.all([this.#records.flush(), this.#ownRecords.flush()])
  }

  #save(peer: PublicKey): void {
    const lasting = (this.#peers.get(peer) ?? []).filter(({ workedMs }) => workedMs > 0 || this.#kept.has(peer))
    const record = lasting.map(({ transport, workedMs }) => ({ transport, workedMs }))
    if (record.length === 0) this.#records.delete(peer)
    else this.#records.put(peer, record)
  }
}
