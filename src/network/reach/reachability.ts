/**
 * Finds out whether this node can be dialled from outside, by asking peers to dial it back (both sides of the protocol
 * `dial-back`). libp2p's AutoNAT needs four public peers in different networks, which a small network lacks.
 *
 * In each round up to three peers are asked, preferably trusted ones. If most reach this node it is public. Otherwise
 * it becomes private: immediately behind a NAT, and else after two failed rounds. The result goes to nat-status.ts. A
 * peer dials only the requester's own IP address, so the protocol cannot be aimed at a third party.
 */

import { DialBack, DialBackResult } from '../../base/codec/pb/network.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { isPublicIp } from '../../base/net/ip.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { backoffAfter } from '../../base/util/pause.ts'
import { ipOf, needsRelay, parseAddress, withPeerId } from '../addresses/addresses.ts'
import { ownAddresses } from '../addresses/local-address.ts'
import { type Realm, realmOf } from '../addresses/realms.ts'
import type { Context } from '../context.ts'
import type { Endpoint } from '../endpoint.ts'
import { RequestError } from '../errors.ts'
import { isThroughProxy, localPortOf } from '../patches/socket.ts'
import { slackOf } from '../peers/delay.ts'
import type { Peer } from '../peers/link.ts'
import { originOf } from '../peers/origin.ts'
import type { Peers } from '../peers/peers.ts'
import type { RequestClient } from '../requests/client.ts'
import type { RequestServer } from '../requests/server.ts'
import type { ReachabilityInfo } from '../types.ts'
import { Deadline, HANDSHAKE_SLACK_MAX_MS } from '../wire/deadline.ts'
import type { NatStatus } from './nat-status.ts'
import type { PortMapper } from './port-mapping.ts'

export interface ReachabilityParts extends Context {
  endpoint: Endpoint
  peers: Peers
  client: RequestClient
  server: RequestServer
  nat: NatStatus
  portMapper: PortMapper
  liveness?: { readonly isConnecting: boolean }
}

const NAME = 'dial-back'
const MAX_ADDRESSES = 4
const MAX_BYTES = 4096
const PROBE_TIMEOUT_MS = 4000
const ASKED_PEERS = 3
/** The time between rounds while this node is unreachable, and once it is reachable. */
const ROUND_MS = 30_000
const STABLE_ROUND_MS = 300_000
/** The delay after a failed round doubles from this up to `ROUND_MS`. The first failure may be due to overload. */
const FIRST_ROUND_MS = 5000
/** A node without a NAT considers itself private only after this many failed rounds in a row. */
const FAILED_ROUNDS = 2
/** A failed dial-back is ignored if this process was stalled for this long meanwhile. */
const STARVED_MS = 1000
/** Peers allow one request in this time after a short burst, and eventually ban a node that asks more often. */
const ASK_AGAIN_MS = 5000
/** The first round waits this many times as long while validators still connect, whose handshakes matter more. */
const CONNECTING_DELAYS = 4

interface Answer {
  reached: boolean
  atMs: number
}

export class Reachability {
  readonly #parts: ReachabilityParts
  readonly #answers = new Map<PublicKey, Answer>()
  /** The time of the last request to each peer, whatever its outcome. */
  readonly #askedMs = new Map<PublicKey, number>()
  readonly #startedMs = activeNow()
  /** Counts the failed rounds in a row. */
  #failedRounds = 0
  #roundStartMs = 0
  /** The last public address of each IP family at which a peer has dialled this node back. It outlives that peer. */
  readonly #confirmed = new Map<Realm, string>()
  #asking: Promise<void> | null = null

  constructor(parts: ReachabilityParts) {
    this.#parts = parts
    parts.peers.events.on('connect', () => this.check())
    parts.events.on('self:port-mappings', () => this.reset())
  }

  async start(): Promise<void> {
    const rateLimit = { perSecond: 1000 / ASK_AGAIN_MS, burst: 5 }
    const options = { maxRequestBytes: MAX_BYTES, rateLimit, handlerTimeoutMs: 20_000 }
    await this.#parts.server.handle(NAME, 1, options, (body, from, signal) => this.#serve(body, from, signal))
  }

  /** Asks the peers again, because there are new ways to dial this node. */
  reset(): void {
    this.#answers.clear()
    this.#failedRounds = 0
  }

  /** Asks the next peer, if that is due. Runs every second. */
  check(): void {
    if (this.#parts.nat.source !== 'peers' || this.#asking !== null) return
    if (this.#listening().length === 0) {
      this.#decide('private')
      return
    }
    const delayMs =
      this.#parts.limits.reachabilityDelayMs * (this.#parts.liveness?.isConnecting ? CONNECTING_DELAYS : 1)
    // A node behind a NAT does not wait, because it may need a relay soon.
    if (activeNow() - this.#startedMs < delayMs && this.#isWithoutNat()) return
    const nowMs = performance.now()
    const asked = this.#chooseAsked()
    this.#countAccepted(asked)
    const isConfirmed = this.#parts.nat.state === 'public' && this.#failedRounds === 0
    const roundMs = isConfirmed
      ? STABLE_ROUND_MS
      : backoffAfter(Math.max(0, this.#failedRounds - 1), { firstMs: FIRST_ROUND_MS, mostMs: ROUND_MS })
    for (const [key, { atMs }] of this.#answers) {
      // A trusted peer's answer outlives its connection, so that the peer is not asked again while it catches up.
      const holds =
        this.#parts.peers.get(key) === undefined && this.#parts.members.isTrusted(key) && nowMs - atMs < roundMs
      if (!holds && !asked.some(({ publicKey }) => publicKey === key)) this.#answers.delete(key)
    }
    const fresh = [...this.#answers.values()].filter(({ atMs }) => nowMs - atMs < roundMs)
    // A further answer could not outvote a majority.
    if (fresh.length >= ASKED_PEERS || (isConfirmed && 2 * fresh.filter(({ reached }) => reached).length > ASKED_PEERS))
      return
    for (const [key, atMs] of this.#askedMs) if (nowMs - atMs >= ASK_AGAIN_MS) this.#askedMs.delete(key)
    const next = asked.find(({ publicKey }) => {
      return !this.#askedMs.has(publicKey) && nowMs - (this.#answers.get(publicKey)?.atMs ?? -roundMs) >= roundMs
    })
    if (next === undefined) return
    this.#askedMs.set(next.publicKey, nowMs)
    this.#asking = this.#ask(next).finally(() => {
      this.#asking = null
    })
    this.#parts.tasks.run(this.#asking)
  }

  /** Counts recent inbound connections as successful dial-backs, provided that no NAT is in between. */
  #countAccepted(asked: Peer[]): void {
    const diallers = asked.filter(({ publicKey, primary: { connection, verifiedMs } }) => {
      const isNew = !this.#answers.has(publicKey) && activeNow() - (verifiedMs ?? 0) < ROUND_MS
      return isNew && connection.direction === 'inbound' && localPortOf(connection) !== null
    })
    // More answers than a round renews would outvote the later rounds for ever.
    diallers.splice(Math.max(0, ASKED_PEERS - this.#answers.size))
    if (diallers.length === 0 || !this.#isWithoutNat()) return
    for (const { publicKey } of diallers) this.#answers.set(publicKey, { reached: true, atMs: performance.now() })
    this.#confirmIfReached()
  }

  #confirmIfReached(): boolean {
    const answers = [...this.#answers.values()]
    if (2 * answers.filter(({ reached }) => reached).length <= answers.length) return false
    this.#failedRounds = 0
    this.#decide('public')
    return true
  }

  #listening(): string[] {
    return [...this.#parts.endpoint.listening(), ...this.#parts.portMapper.addresses()]
  }

  /**
   * Prefers trusted peers, because lying strangers could keep this node from offering or using relays.
   * A trusted peer in the same private network cannot speak for nodes outside, however.
   */
  #chooseAsked(): Peer[] {
    // A peer can dial back only if it has reported our IP address.
    const direct = this.#parts.peers
      .all()
      .filter(({ primary, hello }) => !primary.relayed && ipOf(hello.observed) !== null)
    const trusted = direct.filter(({ publicKey }) => this.#parts.members.isTrusted(publicKey))
    const isOutside = ({ hello }: Peer): boolean => isPublicIp(ipOf(hello.observed) ?? '')
    const trustedOutside = trusted.filter(isOutside)
    if (trustedOutside.length > 0) return trustedOutside
    return trusted.length > 0 && !direct.some(isOutside) ? trusted : direct
  }

  /** The addresses from which direct peers see this node, distinct. */
  observed(): string[] {
    return [...new Set(this.#observations().map(({ observed }) => ipOf(observed) as string))]
  }

  /** Behind 1:1 NAT, as on a cloud server, no interface has these addresses. */
  confirmed(): string[] {
    return this.#parts.nat.state === 'public' ? [...this.#confirmed.values()] : []
  }

  /** A dialler sees this node at the address that it has dialled. */
  dialledAt(): string[] {
    return this.#parts.peers.all().flatMap(({ links }) => {
      const link = links.find(({ connection, relayed }) => connection.direction === 'inbound' && !relayed)
      try {
        const { transport } = parseAddress(link?.observed ?? '')
        return needsRelay(transport) ? [] : [transport]
      } catch {
        return []
      }
    })
  }

  natKind(): ReachabilityInfo['natKind'] {
    const observations = this.#observations()
    if (observations.length === 0) return 'unknown'
    if (this.#isWithoutNat()) return 'none'
    const ports = observations.flatMap(({ observed, peer }) => {
      const local = peer.primary.connection.direction === 'outbound' ? localPortOf(peer.primary.connection) : null
      return local === null ? [] : [Number(observed.split('/')[4]) === local]
    })
    if (ports.length === 0) return 'unknown'
    return ports.every((isSame) => isSame) ? 'cone' : 'symmetric'
  }

  #observations(): { peer: Peer; observed: string }[] {
    return this.#parts.peers.all().flatMap((peer) => {
      const { observed } = peer.hello
      return peer.primary.relayed || needsRelay(observed) || ipOf(observed) === null ? [] : [{ peer, observed }]
    })
  }

  /** True if the peers see this node at its machine's own addresses, which means that there is no NAT. */
  #isWithoutNat(): boolean {
    const own = new Set(ownAddresses())
    const observations = this.#observations()
    return observations.length > 0 && observations.every(({ observed }) => own.has(ipOf(observed) as string))
  }

  async #ask(peer: Peer): Promise<void> {
    const startMs = performance.now()
    const activeMs = activeNow()
    const { publicKey, hello } = peer
    const ip = ipOf(hello.observed) as string
    try {
      const addresses = portsOf(this.#listening()).map((port) => `/ip${ip.includes(':') ? 6 : 4}/${ip}${port}`)
      const body = DialBack.encode({ addresses: addresses.slice(0, MAX_ADDRESSES) })
      const answer = await this.#parts.client.request(publicKey, NAME, body, {
        timeouts: { firstByteMs: 20_000, totalMs: 25_000 },
        maxResponseBytes: MAX_BYTES,
        signal: this.#parts.tasks.signal
      })
      const results = DialBackResult.decode(answer, { limits: { reached: MAX_ADDRESSES } }).reached
      const reached = results.includes(true)
      const address = addresses[results.indexOf(true)]
      if (address !== undefined && isPublicIp(ip)) this.#confirmed.set(realmOf(address), address)
      const asleepMs = performance.now() - startMs - (activeNow() - activeMs)
      if (!reached && asleepMs > STARVED_MS) throw new Error('this process could not run while it was dialled')
      this.#answers.set(publicKey, { reached, atMs: performance.now() })
    } catch (error) {
      // No answer says nothing about us; others are asked meanwhile.
      this.#parts.log.debug({ err: error, peer: publicKey }, 'a peer did not say whether it reaches this node')
      this.#answers.delete(publicKey)
      return
    }
    if (this.#confirmIfReached()) return
    // Answers that arrive close together count as one round.
    const nowMs = performance.now()
    if (this.#failedRounds === 0 || nowMs - this.#roundStartMs >= FIRST_ROUND_MS) {
      this.#failedRounds = Math.min(this.#failedRounds + 1, 10)
      this.#roundStartMs = nowMs
    }
    if (this.#failedRounds >= FAILED_ROUNDS || !this.#isWithoutNat()) this.#decide('private')
  }

  #decide(state: 'public' | 'private'): void {
    if (state === this.#parts.nat.state) return
    this.#parts.nat.state = state
    if (state === 'private') this.#confirmed.clear()
    this.#parts.log.info(
      state === 'public' ? 'other nodes can dial this node' : 'other nodes cannot dial this node: it needs relays'
    )
    this.#parts.events.emit('self:addresses', null)
  }

  async #serve(body: Uint8Array, from: PublicKey, signal: AbortSignal): Promise<Uint8Array> {
    const peer = this.#parts.peers.get(from)
    const remote = peer === undefined ? '' : originOf(this.#parts, peer.primary.connection)
    if (peer === undefined || peer.primary.relayed || remote === '') {
      throw new RequestError('refused', 'only a node that is connected directly is dialled back')
    }
    const { addresses } = DialBack.decode(body, { limits: { addresses: MAX_ADDRESSES } })
    const reached: boolean[] = []
    // One reached address settles the question, and each further dial would cost both sides a handshake.
    for (const text of addresses)
      reached.push(!reached.includes(true) && (await this.#tryAddress(text, from, remote, signal)))
    if (!reached.includes(true) && isThroughProxy(peer.primary.connection))
      throw new RequestError('refused', 'the proxy of this node may be the cause of the failure')
    return DialBackResult.encode({ reached })
  }

  async #tryAddress(text: string, from: PublicKey, remote: string, signal: AbortSignal): Promise<boolean> {
    // A handshake has twice the round trips of a request.
    const slackMs = () => Math.min(2 * slackOf(this.#parts.peers.get(from)), HANDSHAKE_SLACK_MAX_MS)
    using deadline = new Deadline(PROBE_TIMEOUT_MS, signal, true).allowing(slackMs)
    try {
      const { transport } = parseAddress(text)
      if (needsRelay(transport) || ipOf(transport) === null || ipOf(transport) !== ipOf(remote)) return false
      return await this.#parts.endpoint.probe(withPeerId(transport, from), deadline.signal)
    } catch {
      return false
    }
  }
}

/** The distinct port parts of the addresses, for example '/tcp/1234/ws'. */
function portsOf(addresses: readonly string[]): string[] {
  return [...new Set(addresses.flatMap((address) => /\/tcp\/\d+(\/ws)?(?=\/p2p|$)/.exec(address)?.[0] ?? []))]
}
