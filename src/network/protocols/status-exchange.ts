/**
 * The `status` protocol, which keeps peers informed of this node's last ledger, its addresses, the validators that it
 * cannot reach or reaches through relays, and its reasons for not voting. Peers use that to catch up, to forward gossip, and for diagnosis. An answer
 * also carries the sender's time, which keeps the comparison of the clocks up to date.
 *
 * A full status is a request, which the peer acknowledges with its own status. Usually only the last ledger has
 * changed, and then a "tip" with just its number and hash goes over the gossip stream instead, which is far cheaper.
 * For that, this file remembers on each connection what the peer already knows. Tips are not acknowledged, so the last
 * one is followed by a full status.
 */

import { bytesToHex, checkInteger } from '../../base/codec/canonical.ts'
import { Status } from '../../base/codec/pb/network.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { pause } from '../../base/util/pause.ts'
import { PeerRates } from '../../base/util/rates/peer-rates.ts'
import type { Context } from '../context.ts'
import type { Liveness } from '../dialing/liveness.ts'
import type { Upgrades } from '../dialing/upgrades.ts'
import type { Gossip } from '../gossip/gossip.ts'
import { decodeNonVotingReasons, encodeNonVotingReasons } from '../non-voting-reasons.ts'
import type { Contacts } from '../peers/contacts.ts'
import type { Link, Peer } from '../peers/link.ts'
import { originOf } from '../peers/origin.ts'
import type { Peers } from '../peers/peers.ts'
import { decodeRelayUses, encodeRelayUses, MAX_RELAYED, MAX_REPORTED_RELAYS } from '../reach/relay-report.ts'
import type { RequestClient } from '../requests/client.ts'
import type { RequestServer } from '../requests/server.ts'
import type { ScoreRule } from '../scores.ts'
import type { SelfInfo } from '../self-info.ts'
import type { PeerStatus } from '../types.ts'
import { decodeLenient, fromHex, printable, wellFormed } from '../wire/decode.ts'

export interface StatusExchangeParts extends Context {
  peers: Peers
  contacts: Contacts
  gossip: Gossip
  client: RequestClient
  server: RequestServer
  upgrades: Upgrades
  liveness: Liveness
  selfInfo: SelfInfo
}

const STATUS = 'status'
const MAX_STATUS_BYTES = 16 * 1024
const MAX_STATUS_ADDRESSES = 16
const MAX_UNREACHED = 128
/** A tip is not acknowledged. If no newer status follows within this many intervals, the full status confirms it. */
const CONFIRM_TIP_AFTER = 2
const MAX_TIP_BYTES = 64
const TIP_RATE = { perSecond: 10, burst: 10 }
const TIMEOUTS = { dialMs: 5000, firstByteMs: 5000, totalMs: 10_000 }

/** A peer is asked for its status at least this often, unless there are more peers than seconds in this time. */
const CLOCK_AGE_MAX_MS = 30_000
/** If the wall clock moves this far against the monotonic one within a second, it has been set. */
const CLOCK_STEP_MS = 1000
/** Hello names no relays, so a new peer is asked after this time. */
const FIRST_ASK_MS = 2000

export function encodeStatus(status: PeerStatus, timeMs?: number): Uint8Array {
  const { seq, lcl, role, agent, addresses, relay, unreached, relays, nonVotingReasons, fullHistory } = status
  return Status.encode({
    timeMs,
    seq,
    lcl: fromHex(lcl),
    role: role === 'validator' ? 1 : 0,
    agent: agent.slice(0, 256),
    addresses: addresses.slice(0, MAX_STATUS_ADDRESSES),
    relay,
    unreached: unreached.slice(0, MAX_UNREACHED).map(fromHex),
    tellsRelays: relays !== undefined,
    relays: encodeRelayUses(relays ?? []),
    nonVotingReasons: encodeNonVotingReasons(nonVotingReasons),
    fullHistory,
    lacksWorld: status.lacksWorld === true
  })
}

/** @throws CodecError */
export function decodeStatus(body: Uint8Array): PeerStatus {
  const status = decodeLenient(Status, body, 'status', {
    addresses: MAX_STATUS_ADDRESSES,
    unreached: MAX_UNREACHED,
    relays: MAX_REPORTED_RELAYS,
    relays$: { carries: MAX_RELAYED }
  })
  const { seq, lcl, role, agent, addresses, relay, unreached, tellsRelays, relays, nonVotingReasons, fullHistory } =
    status
  return {
    seq: checkInteger(seq, 0, Number.MAX_SAFE_INTEGER, 'seq'),
    lcl: bytesToHex(lcl, 32, 'lcl'),
    role: role === 1 ? 'validator' : 'observer',
    agent: printable(agent, 256),
    addresses: addresses.map(wellFormed),
    relay,
    unreached: unreached.map((key) => bytesToHex(key, 32, 'unreached')),
    ...(tellsRelays && { relays: decodeRelayUses(relays) }),
    ...decodeNonVotingReasons(nonVotingReasons),
    fullHistory,
    ...(status.lacksWorld && { lacksWorld: true })
  }
}

/** Everything that a tip does not carry, in a comparable form. An empty list of relays is worth no request. */
function withoutTip({ seq, lcl, relays = [], ...rest }: PeerStatus): string {
  return JSON.stringify([rest, relays])
}

/**
 * The peer has read its clock at some moment of the request. A slow answer therefore says little, and the known offset
 * changes only as far as the answer disproves it.
 */
function compareClock(peer: Peer, timeMs: number | undefined, tookMs: number): void {
  if (timeMs === undefined || !Number.isSafeInteger(timeMs)) return
  const leastMs = timeMs - Date.now()
  const mostMs = leastMs + Math.max(0, tookMs - (peer.latencyMs ?? 0))
  peer.clockOffsetMs = Math.min(Math.max(peer.clockOffsetMs, leastMs), mostMs)
}

export class StatusExchange {
  readonly #parts: StatusExchangeParts
  /** The status that was last acknowledged on each link, with the tips sent since. A restarted peer has a new link. */
  readonly #acknowledged = new WeakMap<Link, PeerStatus>()
  /** When each peer was last asked, by `performance.now`. */
  readonly #askedMs = new WeakMap<Peer, number>()
  readonly #tipRates: PeerRates
  #confirmTimer: NodeJS.Timeout | undefined
  #wallLeadMs = Date.now() - performance.now()
  #lastAnnouncedMs = Number.NEGATIVE_INFINITY
  #announceTimer: NodeJS.Timeout | null = null

  constructor(parts: StatusExchangeParts) {
    this.#parts = parts
    this.#tipRates = new PeerRates(TIP_RATE, parts.limits.maxKnownPeers)
    parts.peers.events.on('connect', ({ publicKey }) => this.#onConnect(publicKey))
    parts.events.on('peer:tip', ({ publicKey, tip }) => this.#takeTip(publicKey, tip))
    parts.events.on('self:addresses', () => this.announceStatus())
    parts.tasks.onStop(() => {
      clearTimeout(this.#announceTimer ?? undefined)
      clearTimeout(this.#confirmTimer)
    })
  }

  async start(): Promise<void> {
    const { server } = this.#parts
    await server.handle(STATUS, 1, { maxRequestBytes: MAX_STATUS_BYTES, isForHeld: true }, async (body, from) => {
      this.#takeStatus(from, body, 'bad-request')
      return encodeStatus(this.#statusFor(from), Date.now())
    })
  }

  #onConnect(peer: PublicKey): void {
    const { tasks, liveness, members } = this.#parts
    // Hello does not name the validators that we cannot reach, and the peer needs them to forward gossip for us.
    if (liveness.unreached.length > 0 && members.isValidator(peer)) tasks.run(this.askStatus(peer))
  }

  /** Throws RequestError. */
  async askStatus(peer: PublicKey): Promise<PeerStatus> {
    const asked = this.#parts.peers.get(peer)
    const link = asked?.primary
    const status = this.#statusFor(peer)
    const askedMs = performance.now()
    if (asked !== undefined) this.#askedMs.set(asked, askedMs)
    const answer = await this.#parts.client.request(peer, STATUS, encodeStatus(status), {
      timeouts: TIMEOUTS,
      maxResponseBytes: MAX_STATUS_BYTES,
      signal: this.#parts.tasks.signal
    })
    if (link !== undefined && withoutTip(status) === withoutTip(this.#parts.selfInfo.status())) {
      this.#acknowledged.set(link, status)
      link.greeting = null
    }
    const theirs = this.#takeStatus(peer, answer, 'wrong-answer')
    if (asked !== undefined) compareClock(asked, Status.decode(answer).timeMs, performance.now() - askedMs)
    return theirs
  }

  /** Called each second. Asks the peer whose clock is known least well, since busy and idle nodes send few requests. */
  checkClocks(): void {
    const { peers, log } = this.#parts
    const nowMs = performance.now()
    let due: { peer: Peer; askedMs: number } | undefined
    for (const peer of peers.all()) {
      const askedMs = this.#askedMs.getOrInsert(peer, nowMs - CLOCK_AGE_MAX_MS + FIRST_ASK_MS)
      if (askedMs < (due?.askedMs ?? nowMs - CLOCK_AGE_MAX_MS)) due = { peer, askedMs }
    }
    // Setting this machine's clock outdates every offset, and users are served by those of the validators.
    const leadMs = Date.now() - nowMs
    const wasSet = Math.abs(leadMs - this.#wallLeadMs) > CLOCK_STEP_MS
    this.#wallLeadMs = leadMs
    for (const { publicKey: peer } of wasSet ? peers.all() : due ? [due.peer] : [])
      this.askStatus(peer).catch((err) => log.debug({ err, peer }, 'a peer did not report its time'))
  }

  /** Returns the status to send. If it differs beyond its tip, the peer's earlier acknowledgement no longer holds. */
  #statusFor(peer: PublicKey): PeerStatus {
    const status = this.#parts.selfInfo.status()
    const link = this.#parts.peers.get(peer)?.primary
    const known = link && this.#knownOn(link)
    if (link && known && withoutTip(known) !== withoutTip(status)) this.#forget(link)
    return status
  }

  /** Returns the status that the peer knows from this link, or null if that is uncertain. */
  #knownOn(link: Link): PeerStatus | null {
    return this.#acknowledged.get(link) ?? link.greeting
  }

  #forget(link: Link): void {
    this.#acknowledged.delete(link)
    link.greeting = null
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
    // Hello does not clear the unreached validators that a peer remembers from an earlier link, so each link needs a
    // request. One link is due at a time, because requests on all would slow down a network's first ledgers.
    const due = peers.all().find(({ primary }) => primary.greeting !== null)
    if (due !== undefined) this.#forget(due.primary)
    for (const { publicKey, primary } of peers.all()) {
      const known = this.#knownOn(primary)
      const lacksTipOnly = known !== null && known.seq < status.seq && withoutTip(known) === rest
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
      await pause(limits.statusIntervalMs, this.#parts.tasks.signal)
      if (this.#parts.tasks.signal.aborted) return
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
    if (contacts.remember(peer, originOf(this.#parts, connected.primary.connection), status.addresses))
      upgrades.retry(peer)
    peers.setStatus(connected, status)
    return status
  }
}
