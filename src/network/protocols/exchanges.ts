/** The two protocols of the network layer itself: `status` and `peers`. */
import { setTimeout as delay } from 'node:timers/promises'
import { bytesToHex, checkInteger } from '../../codec/canonical.js'
import { PeerList, Status } from '../../codec/pb/network.js'
import type { PublicKey } from '../../consensus/types.js'
import { PeerRates } from '../../rates/peer-rates.js'
import { TokenBucket } from '../../rates/token-bucket.js'
import type { Context } from '../context.js'
import type { Dialer } from '../dialing/dialer.js'
import type { Liveness } from '../dialing/liveness.js'
import type { Upgrades } from '../dialing/upgrades.js'
import type { Gossip } from '../gossip/gossip.js'
import type { Contacts } from '../peers/contacts.js'
import type { Link, Peer } from '../peers/link.js'
import type { Peers } from '../peers/peers.js'
import { remoteOf } from '../repairs/socket.js'
import type { RequestClient } from '../requests/client.js'
import type { RequestServer } from '../requests/server.js'
import type { PeerScores, ScoreRule } from '../scores.js'
import type { SelfInfo } from '../self-info.js'
import { decodeLenient, fromHex, printable, wellFormed } from '../streams/decode.js'
import type { PeerStatus } from '../types.js'

export interface ExchangesParts extends Context {
  peers: Peers
  scores: PeerScores
  contacts: Contacts
  gossip: Gossip
  client: RequestClient
  server: RequestServer
  dialer: Dialer
  upgrades: Upgrades
  liveness: Liveness
  selfInfo: SelfInfo
}

const STATUS = 'status'
const PEERS = 'peers'
const MAX_STATUS_BYTES = 16 * 1024
const MAX_STATUS_ADDRESSES = 16
const MAX_UNREACHED = 128
const MAX_PEERS_BYTES = 512 * 1024
const MAX_TOLD_PEERS = 200
const MAX_TOLD_ADDRESSES = 8
/** After the start, peers are asked for missing members every second. */
const EAGER_MS = 15_000
/** This many peers are asked for addresses at a time. */
const ASKED_AT_ONCE = 3
/** A tip is not acknowledged. If no newer status follows within this many intervals, the full status confirms it. */
const CONFIRM_TIP_AFTER = 2
const MAX_TIP_BYTES = 64
const TIP_RATE = { perSecond: 10, burst: 10 }
const TIMEOUTS = { dialMs: 5000, firstByteMs: 5000, totalMs: 10_000 }

function encodeStatus({ seq, lcl, role, agent, addresses, relay, unreached }: PeerStatus): Uint8Array {
  return Status.encode({
    seq,
    lcl: fromHex(lcl),
    role: role === 'validator' ? 1 : 0,
    agent: agent.slice(0, 256),
    addresses: addresses.slice(0, MAX_STATUS_ADDRESSES),
    relay,
    unreached: unreached.slice(0, MAX_UNREACHED).map(fromHex)
  })
}

/** @throws CodecError */
export function decodeStatus(body: Uint8Array): PeerStatus {
  const limits = { addresses: MAX_STATUS_ADDRESSES, unreached: MAX_UNREACHED }
  const { seq, lcl, role, agent, addresses, relay, unreached } = decodeLenient(Status, body, 'status', limits)
  return {
    seq: checkInteger(seq, 0, Number.MAX_SAFE_INTEGER, 'seq'),
    lcl: bytesToHex(lcl, 32, 'lcl'),
    role: role === 1 ? 'validator' : 'observer',
    agent: printable(agent, 256),
    addresses: addresses.map(wellFormed),
    relay,
    unreached: unreached.map((key) => bytesToHex(key, 32, 'unreached'))
  }
}

/** Everything that a tip does not carry, in a comparable form. */
function withoutTip({ seq, lcl, ...rest }: PeerStatus): string {
  return JSON.stringify(rest)
}

export class Exchanges {
  readonly #parts: ExchangesParts
  readonly #startedMs = performance.now()
  /** The status that was last acknowledged on each link, with the tips sent since. A restarted peer has a new link. */
  readonly #acknowledged = new WeakMap<Link, PeerStatus>()
  readonly #tipRates: PeerRates
  #confirmTimer: NodeJS.Timeout | undefined
  /** Peers that connect at the same time know much the same addresses, so a few of them are asked. */
  readonly #asksAfterHello = new TokenBucket(1, ASKED_AT_ONCE)
  #askedMs = 0
  #lastAnnouncedMs = Number.NEGATIVE_INFINITY
  #announceTimer: NodeJS.Timeout | null = null

  constructor(parts: ExchangesParts) {
    this.#parts = parts
    this.#tipRates = new PeerRates(TIP_RATE, parts.limits.maxKnownPeers)
    parts.peers.events.on('connect', ({ publicKey }) => this.#onConnect(publicKey))
    parts.events.on('peer:tip', ({ publicKey, tip }) => this.#takeTip(publicKey, tip))
    parts.events.on('self:addresses', () => this.announceStatus())
    parts.events.on('peer:discovered', ({ publicKey, addresses }) => {
      if (!this.#isWanted(publicKey)) return
      parts.contacts.remember(publicKey, '', addresses)
      parts.dialer.wake(publicKey)
    })
    parts.tasks.onStop(() => {
      clearTimeout(this.#announceTimer ?? undefined)
      clearTimeout(this.#confirmTimer)
    })
  }

  async start(): Promise<void> {
    const { server } = this.#parts
    await server.handle(STATUS, 1, { maxRequestBytes: MAX_STATUS_BYTES }, async (body, from) => {
      this.#takeStatus(from, body, 'bad-request')
      return encodeStatus(this.#statusFor(from))
    })
    const rateLimit = { perSecond: 1, burst: 10 }
    await server.handle(PEERS, 1, { maxRequestBytes: 16, rateLimit }, async (_body, from) => this.#listPeers(from))
  }

  #onConnect(peer: PublicKey): void {
    const { tasks, liveness, members } = this.#parts
    if (this.#asksAfterHello.take()) tasks.run(this.askForPeers(peer))
    // Hello does not name the validators that we cannot reach, and the peer needs them to forward gossip for us.
    if (liveness.unreached.length > 0 && members.isValidator(peer)) tasks.run(this.askStatus(peer))
  }

  /** Asks a few peers for addresses while validators are missing. Runs every second. */
  askWhileMissing(): void {
    const { self, limits, peers, members, tasks } = this.#parts
    const nowMs = performance.now()
    const missing = members.validators().filter((key) => key !== self && peers.get(key) === undefined)
    // A validator with a configured address is probably still starting.
    const isEager =
      nowMs - this.#startedMs < EAGER_MS && missing.some((key) => members.configuredAddresses(key).length === 0)
    if (!isEager && nowMs - this.#askedMs < limits.missingPeersIntervalMs * 0.9) return
    this.#askedMs = nowMs
    if (missing.length === 0) return
    const shuffled = peers.keys().sort(() => Math.random() - 0.5)
    const count = this.#parts.liveness.isConnecting ? 1 : ASKED_AT_ONCE
    for (const key of shuffled.slice(0, count)) tasks.run(this.askForPeers(key))
  }

  /** Throws RequestError. */
  async askStatus(peer: PublicKey): Promise<PeerStatus> {
    const link = this.#parts.peers.get(peer)?.primary
    const status = this.#statusFor(peer)
    const answer = await this.#parts.client.request(peer, STATUS, encodeStatus(status), {
      timeouts: TIMEOUTS,
      maxResponseBytes: MAX_STATUS_BYTES,
      signal: this.#parts.tasks.signal
    })
    if (link !== undefined && withoutTip(status) === withoutTip(this.#parts.selfInfo.status()))
      this.#acknowledged.set(link, status)
    return this.#takeStatus(peer, answer, 'wrong-answer')
  }

  /** Returns the status to send. If it differs beyond its tip, the peer's earlier acknowledgement no longer holds. */
  #statusFor(peer: PublicKey): PeerStatus {
    const status = this.#parts.selfInfo.status()
    const link = this.#parts.peers.get(peer)?.primary
    const known = link && this.#acknowledged.get(link)
    if (link && known && withoutTip(known) !== withoutTip(status)) this.#acknowledged.delete(link)
    return status
  }

  /** Sends the status to all peers as soon as `statusIntervalMs` allows. */
  announceStatus(): void {
    if (this.#announceTimer !== null || this.#parts.tasks.signal.aborted) return
    const waitMs = Math.max(0, this.#lastAnnouncedMs + this.#parts.limits.statusIntervalMs - performance.now())
    this.#announceTimer = setTimeout(() => {
      this.#announceTimer = null
      this.#announce()
    }, waitMs)
  }

  /** A peer that only lacks the newest ledger gets a tip on its gossip stream, which is far cheaper than a request. */
  #announce(): void {
    const { peers, gossip, selfInfo, limits } = this.#parts
    const nowMs = performance.now()
    this.#lastAnnouncedMs = nowMs
    const status = selfInfo.status()
    const rest = withoutTip(status)
    const tip = Status.encode({ seq: status.seq, lcl: fromHex(status.lcl) })
    const tipped: PublicKey[] = []
    for (const { publicKey, primary } of peers.all()) {
      const known = this.#acknowledged.get(primary)
      const lacksTipOnly = known !== undefined && known.seq < status.seq && withoutTip(known) === rest
      if (lacksTipOnly && gossip.sendTip(publicKey, tip)) {
        this.#acknowledged.set(primary, status)
        tipped.push(publicKey)
      } else void this.#announceTo(publicKey, nowMs)
    }
    clearTimeout(this.#confirmTimer)
    this.#confirmTimer = setTimeout(() => {
      for (const peer of tipped) void this.#announceTo(peer, nowMs)
    }, CONFIRM_TIP_AFTER * limits.statusIntervalMs)
  }

  #takeTip(from: PublicKey, tip: Uint8Array): void {
    const { peers } = this.#parts
    const peer = peers.get(from)
    if (peer === undefined || !this.#tipRates.take(from)) return
    try {
      if (tip.byteLength > MAX_TIP_BYTES) throw new Error('it is too long')
      const { seq, lcl } = decodeStatus(tip)
      // A full status may have overtaken the tip.
      if (seq > peer.status.seq) peers.setStatus(peer, { ...peer.status, seq, lcl })
    } catch (error) {
      peers.report(from, 'garbage', `tip: ${(error as Error).message}`)
    }
  }

  /**
   * Retries until the peer answers or leaves, or a newer status is sent. The peer may have no other news of the next
   * ledger.
   */
  async #announceTo(peer: PublicKey, announcedMs: number): Promise<void> {
    const { limits, log, peers } = this.#parts
    while (this.#lastAnnouncedMs === announcedMs && peers.get(peer) !== undefined) {
      try {
        await this.askStatus(peer)
        return
      } catch (error) {
        if (this.#parts.tasks.signal.aborted) return
        log.debug({ err: error, peer }, 'a peer did not take our status')
      }
      await delay(limits.statusIntervalMs, undefined, { signal: this.#parts.tasks.signal }).catch(() => {})
      if (this.#parts.tasks.signal.aborted) return
    }
  }

  askAllForPeers(): void {
    for (const { publicKey } of this.#parts.peers.all()) void this.askForPeers(publicKey)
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
      this.#parts.log.debug({ err: error, peer }, 'a peer did not tell its peers')
    }
  }

  #takeStatus(peer: PublicKey, body: Uint8Array, rule: ScoreRule): PeerStatus {
    let status: PeerStatus
    try {
      status = decodeStatus(body)
    } catch (error) {
      this.#parts.peers.report(peer, rule, `status: ${(error as Error).message}`)
      throw error
    }
    const { peers, contacts, upgrades } = this.#parts
    const connected = peers.get(peer)
    if (connected === undefined) return status
    if (contacts.remember(peer, remoteOf(connected.primary.connection), status.addresses)) upgrades.retry(peer)
    peers.setStatus(connected, status)
    return status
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

  #takePeers(teller: PublicKey, body: Uint8Array): void {
    const connected = this.#parts.peers.get(teller)
    if (connected === undefined) return
    try {
      const list = PeerList.decode(body, {
        limits: { peers: MAX_TOLD_PEERS, peers$: { addresses: MAX_TOLD_ADDRESSES } }
      })
      if (list.peers.some(({ publicKey }) => publicKey.byteLength !== 32)) throw new Error('a key has not 32 bytes')
      for (const { publicKey, addresses } of list.peers) {
        this.#hear(connected, Buffer.from(publicKey).toString('hex'), addresses)
      }
    } catch (error) {
      this.#parts.peers.report(teller, 'wrong-answer', `peers: ${(error as Error).message}`)
    }
  }

  #hear(teller: Peer, about: PublicKey, addresses: readonly string[]): void {
    const { contacts, dialer, upgrades } = this.#parts
    const isNews = this.#isWanted(about) ? contacts.hear(teller, about, addresses) : null
    if (isNews === null) return
    dialer.hearOf(about, isNews)
    if (isNews) upgrades.retry(about)
  }

  #isWanted(peer: PublicKey): boolean {
    return peer !== this.#parts.self && !this.#parts.scores.isBanned(peer)
  }
}
