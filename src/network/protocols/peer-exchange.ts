/**
 * Peer discovery by the `peers` protocol, in which a node asks a peer for the addresses of that peer's peers. One
 * configured address is thus enough to find the whole network. A few peers are asked after they connect, a few in each
 * regular round, and more often while validators are missing. The answers go to the address book and the dialer.
 */

import { PeerList } from '../../base/codec/pb/network.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import type { Context } from '../context.ts'
import type { Dialer } from '../dialing/dialer.ts'
import type { Liveness } from '../dialing/liveness.ts'
import type { Upgrades } from '../dialing/upgrades.ts'
import type { Contacts } from '../peers/contacts.ts'
import type { Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import type { CommonRelays } from '../reach/common-relays.ts'
import type { RequestClient } from '../requests/client.ts'
import type { RequestServer } from '../requests/server.ts'
import type { PeerScores } from '../scores.ts'
import { fromHex } from '../wire/decode.ts'

export interface PeerExchangeParts extends Context {
  peers: Peers
  scores: PeerScores
  contacts: Contacts
  client: RequestClient
  server: RequestServer
  dialer: Dialer
  upgrades: Upgrades
  liveness: Liveness
  commonRelays: CommonRelays
}

const PEERS = 'peers'
const MAX_PEERS_BYTES = 512 * 1024
const MAX_TOLD_PEERS = 200
const MAX_TOLD_ADDRESSES = 8
/** After the start, peers are asked for missing members every second. */
const EAGER_MS = 15_000
/** This many peers are asked for addresses at a time. */
const PEERS_ASKED = 3
/** This many peers are asked in each regular round. */
const PEERS_POLLED = 6
const TIMEOUTS = { dialMs: 5000, firstByteMs: 5000, totalMs: 10_000 }

export class PeerExchange {
  readonly #parts: PeerExchangeParts
  readonly #startedMs = performance.now()
  /** Peers that connect at the same time know much the same addresses, so a few of them are asked. */
  readonly #asksAfterHello = new TokenBucket(1, PEERS_ASKED)
  /** The regular round in which each peer was last asked, or connected. */
  readonly #lastRounds = new WeakMap<Peer, number>()
  #rounds = 0
  #askedMs = 0

  constructor(parts: PeerExchangeParts) {
    this.#parts = parts
    parts.peers.events.on('connect', (peer) => {
      // A new peer goes to the end of the queue. Strangers who keep reconnecting would otherwise take every turn.
      this.#lastRounds.set(peer, this.#rounds)
      if (!this.#expectsAllAsConfigured() && this.#asksAfterHello.take())
        parts.tasks.run(this.askForPeers(peer.publicKey))
    })
    parts.events.on('peer:discovered', ({ publicKey, addresses }) => {
      if (!this.#isWanted(publicKey)) return
      parts.contacts.remember(publicKey, '', addresses)
      parts.dialer.wake(publicKey)
    })
  }

  async start(): Promise<void> {
    const { server } = this.#parts
    const rateLimit = { perSecond: 1, burst: 10 }
    await server.handle(PEERS, 1, { maxRequestBytes: 16, rateLimit }, async (_body, from) => this.#listPeers(from))
  }

  /** True while validators keep connecting at their configured addresses. The first peer's list is then enough. */
  #expectsAllAsConfigured(): boolean {
    const { peers, members, liveness } = this.#parts
    if (peers.all().length < 2 || !liveness.isConnecting) return false
    const missing = this.#missing()
    return missing.length > 0 && missing.every((key) => members.configuredAddresses(key).length > 0)
  }

  #missing(): PublicKey[] {
    const { self, peers, members } = this.#parts
    return members.validators().filter((key) => key !== self && peers.get(key) === undefined)
  }

  /** Asks a few peers for addresses while validators are missing. Runs every second. */
  askWhileMissing(): void {
    const { limits, peers, members, tasks } = this.#parts
    const nowMs = performance.now()
    const missing = this.#missing()
    // A validator with a configured address is probably still starting.
    const isEager =
      nowMs - this.#startedMs < EAGER_MS && missing.some((key) => members.configuredAddresses(key).length === 0)
    if (!isEager && nowMs - this.#askedMs < limits.missingPeersIntervalMs * 0.9) return
    this.#askedMs = nowMs
    // Observers that start together have no relayed addresses yet when they first ask for each other.
    const isNewObserver = nowMs - this.#startedMs < EAGER_MS && !members.isValidator(this.#parts.self)
    if (missing.length === 0 && !isNewObserver) return
    const shuffled = peers.keys().sort(() => Math.random() - 0.5)
    const count = missing.length === 0 || this.#parts.liveness.isConnecting ? 1 : PEERS_ASKED
    for (const key of shuffled.slice(0, count)) tasks.run(this.askForPeers(key))
  }

  /** Asks the peers that were asked longest ago. Asking all would cost each node the square of the network's size. */
  askNextForPeers(): void {
    const round = ++this.#rounds
    const lastRound = (peer: Peer): number => this.#lastRounds.get(peer) ?? 0
    const peers = this.#parts.peers.all().sort((a, b) => lastRound(a) - lastRound(b))
    for (const peer of peers.slice(0, PEERS_POLLED)) {
      this.#lastRounds.set(peer, round)
      void this.askForPeers(peer.publicKey)
    }
  }

  async askForPeers(peer: PublicKey): Promise<void> {
    try {
      const answer = await this.#parts.client.request(peer, PEERS, new Uint8Array(), {
        timeouts: TIMEOUTS,
        maxResponseBytes: MAX_PEERS_BYTES,
        signal: this.#parts.tasks.signal
      })
      this.#takePeers(peer, answer)
    } catch (error) {
      this.#parts.log.debug({ err: error, peer }, 'a peer did not report its peers')
    }
  }

  #listPeers(from: PublicKey): Uint8Array {
    const peers = this.#parts.peers
      .all()
      .filter(({ publicKey }) => publicKey !== from)
      .slice(0, MAX_TOLD_PEERS)
      .map(({ publicKey }) => ({
        publicKey: fromHex(publicKey),
        addresses: this.#parts.contacts.of(publicKey).slice(0, MAX_TOLD_ADDRESSES)
      }))
    return PeerList.encode({ peers })
  }

  #takePeers(reporter: PublicKey, body: Uint8Array): void {
    const connected = this.#parts.peers.get(reporter)
    if (connected === undefined) return
    try {
      const list = PeerList.decode(body, {
        limits: { peers: MAX_TOLD_PEERS, peers$: { addresses: MAX_TOLD_ADDRESSES } }
      })
      if (list.peers.some(({ publicKey }) => publicKey.byteLength !== 32)) throw new Error('a key is not 32 bytes long')
      for (const { publicKey, addresses } of list.peers) {
        this.#hear(connected, Buffer.from(publicKey).toString('hex'), addresses)
      }
    } catch (error) {
      this.#parts.peers.report(reporter, 'wrong-answer', `peers: ${(error as Error).message}`)
    }
  }

  #hear(reporter: Peer, about: PublicKey, addresses: readonly string[]): void {
    const { peers, contacts, dialer, upgrades, commonRelays } = this.#parts
    // A peer with a working direct connection reports its addresses itself.
    if (peers.get(about)?.primary.relayed === false && peers.isResponsive(about)) return
    if (!this.#isWanted(about)) return
    const isNews = contacts.hear(reporter, about, addresses)
    commonRelays.hear(reporter, about)
    if (isNews === null) return
    dialer.hearOf(about, isNews)
    if (isNews) upgrades.retry(about)
  }

  #isWanted(peer: PublicKey): boolean {
    return peer !== this.#parts.self && !this.#parts.scores.isBanned(peer)
  }
}
