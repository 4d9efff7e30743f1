import type { Hash, PublicKey } from '../../../src/base/model/index.ts'
import type { RequestError } from '../../../src/network/errors.ts'
import type {
  NetworkOptions,
  NonVotingReason,
  PeerInfo,
  ReachabilityInfo,
  RequestHandler,
  RequestOptions,
  Topic
} from '../../../src/network/index.ts'
import type { HandlerOptions } from '../../../src/network/requests/server.ts'
import type { GossipHandler, NetworkEvents, PublishOptions } from '../../../src/network/types.ts'
import { CUT_RETRY_MS, Exchange } from './exchange.ts'
import type { Hub } from './hub.ts'
import { runIn } from './running.ts'
import type { SimProcess } from './sim-process.ts'

const STATUS_INTERVAL_MS = 2000
/** Gossip does not deliver the same bytes again for so long, unless they are sent as new ones. */
const SEEN_MS = 120_000

const idOf = (bytes: Buffer): string => bytes.toString('latin1')

type Listener = (event: never) => void
interface Service {
  handler: RequestHandler
  options: HandlerOptions
}
interface Place {
  seq: number
  lcl: Hash
  nonVotingReasons: NonVotingReason[]
}
interface Known extends Place {
  node: SimNetwork
  sinceMs: number
}

/** What createNetwork makes in a simulated process: the part of Network that the node uses. */
export class SimNetwork {
  readonly process: SimProcess
  readonly publicKey: PublicKey
  readonly peerId: string
  isOpen = true
  #isJoined = false
  #startedMs = 0
  readonly #lostMs = new Map<PublicKey, number>()
  readonly #hub: Hub
  readonly #options: NetworkOptions
  readonly #makeError: (code: RequestError['code'], message: string) => Error
  readonly #listeners = new Map<string, Set<Listener>>()
  readonly #gossip = new Map<Topic, GossipHandler>()
  readonly #services = new Map<string, Service>()
  readonly #peers = new Map<PublicKey, Known>()
  readonly #lastWires = new Map<PublicKey, number>()
  readonly #seen = new Map<string, number>()
  readonly #exchanges = new Map<SimNetwork, Set<Exchange>>()
  /** Peers that a status waits for: the way there is cut. */
  readonly #heldUp = new Set<SimNetwork>()
  #lastStatusMs = Number.NEGATIVE_INFINITY
  #isStatusDue = false

  constructor(
    hub: Hub,
    process: SimProcess,
    options: NetworkOptions,
    makeError: (code: RequestError['code'], message: string) => Error
  ) {
    this.#hub = hub
    this.process = process
    this.#options = options
    this.#makeError = makeError
    this.publicKey = options.keyPair.publicKey
    this.peerId = `peer ${this.publicKey.slice(0, 8)}`
  }

  /** The newest wire version that it speaks. */
  get wire(): number {
    return this.process.wire
  }

  /** From now on it meets the others. */
  async start(): Promise<void> {
    this.#startedMs = this.#hub.clock.nowMs
    if (!this.process.isAlive) return
    if (!this.isOpen) return
    this.#isJoined = true
    this.#hub.join(this)
  }

  async stop(): Promise<void> {
    if (!this.isOpen) return
    this.isOpen = false
    if (this.#isJoined) this.#hub.leave(this, true)
  }

  /** Its process was killed. */
  vanish(): void {
    if (!this.isOpen) return
    this.isOpen = false
    if (this.#isJoined) this.#hub.leave(this, false)
  }

  on<K extends keyof NetworkEvents>(name: K, listener: (event: NetworkEvents[K]) => void): () => void {
    const listeners = this.#listeners.get(name) ?? new Set()
    this.#listeners.set(name, listeners)
    listeners.add(listener as Listener)
    return () => void listeners.delete(listener as Listener)
  }

  #emit<K extends keyof NetworkEvents>(name: K, event: NetworkEvents[K]): void {
    for (const listener of this.#listeners.get(name) ?? []) runIn(this.process, () => listener(event as never))
  }

  onGossip(topic: Topic, handler: GossipHandler): () => void {
    this.#gossip.set(topic, handler)
    return () => void this.#gossip.delete(topic)
  }

  async publish(topic: Topic, content: Uint8Array, { resend = false }: PublishOptions = {}): Promise<void> {
    if (!this.isOpen) return
    const bytes = Buffer.from(content)
    const id = idOf(bytes)
    this.#hub.events.onPublished(this.publicKey, topic, bytes)
    for (const peer of this.#peers.keys()) this.#send(peer, topic, bytes, resend, id)
  }

  repeatTo(peer: PublicKey, topic: Topic, content: Uint8Array): void {
    if (!this.isOpen) return
    const bytes = Buffer.from(content)
    this.#hub.events.onPublished(this.publicKey, topic, bytes)
    this.#send(peer, topic, bytes, false, idOf(bytes))
  }

  #send(peer: PublicKey, topic: Topic, bytes: Buffer, resend: boolean, id: string): void {
    const node = this.#peers.get(peer)?.node
    if (node === undefined || this.#hub.manners.get(this.publicKey)?.sends(peer, topic) === false) return
    this.#hub.events.onSent(this, node, 'gossip', topic, bytes)
    this.#hub.send(this.publicKey, peer, () => node.receive(topic, bytes, this.publicKey, resend, id))
  }

  receive(topic: Topic, bytes: Buffer, from: PublicKey, resend: boolean, id = idOf(bytes)): void {
    if (!this.isOpen || !this.process.isAlive) return
    const nowMs = this.#hub.clock.nowMs
    if (!resend && (this.#seen.get(id) ?? Number.NEGATIVE_INFINITY) > nowMs - SEEN_MS) return
    this.#seen.set(id, nowMs)
    this.#hub.events.onDelivered(this.publicKey, from, bytes)
    const verdict = runIn(this.process, () => this.#gossip.get(topic)?.(bytes, from))
    void Promise.resolve(verdict).then((given) => {
      if (given === 'reject') this.#hub.events.onBlamed(this.publicKey, from, `its ${topic} message was rejected`)
    })
  }

  async handle(
    name: string,
    _: number,
    options: HandlerOptions,
    handler: RequestHandler
  ): Promise<() => Promise<void>> {
    this.#services.set(name, { handler, options })
    return async () => void this.#services.delete(name)
  }

  async request(peer: PublicKey, name: string, body: Uint8Array, options: RequestOptions = {}): Promise<Uint8Array> {
    for await (const answer of this.requestStream(peer, name, body, options)) return answer
    throw this.#makeError('bad-response', 'an answer without a message')
  }

  async *requestStream(
    peer: PublicKey,
    name: string,
    body: Uint8Array,
    options: RequestOptions = {}
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const node = this.#peers.get(peer)?.node
    if (node === undefined) throw this.#makeError('not-connected', `${peer} is not connected`)
    this.#hub.events.onRequest(this.publicKey, peer, name)
    this.#hub.events.onSent(this, node, 'request', name, body)
    const exchange = new Exchange(this.#hub, this, node, options, this.#makeError)
    const exchanges = this.#exchanges.get(node) ?? new Set()
    this.#exchanges.set(node, exchanges.add(exchange))
    exchange.begin(name, Buffer.from(body))
    try {
      for (;;) {
        const next = await exchange.next()
        if (next === null) return
        yield next
      }
    } finally {
      exchange.end()
      exchanges.delete(exchange)
    }
  }

  /** The service that answers a request here; null when there is none. */
  service(name: string): Service | null {
    const service = this.isOpen && this.process.isAlive ? this.#services.get(name) : undefined
    if (service === undefined) return null
    const handler = this.#hub.manners.get(this.publicKey)?.handler(name, service.handler) ?? service.handler
    return { ...service, handler }
  }

  report(peer: PublicKey, rule: string, detail: string): void {
    this.#hub.events.onBlamed(this.publicKey, peer, `${rule}: ${detail}`)
  }

  connected(): PublicKey[] {
    return [...this.#peers.keys()].sort()
  }

  peers(): PeerInfo[] {
    const keys = new Set([...this.#options.node.validators(), ...this.#peers.keys()])
    keys.delete(this.publicKey)
    return [...keys].sort().map((key) => this.peer(key))
  }

  peer(publicKey: PublicKey): PeerInfo {
    const known = this.#peers.get(publicKey)
    const info: Partial<PeerInfo> = {
      publicKey,
      inUnl: this.#options.node.validators().includes(publicKey),
      connected: known !== undefined,
      address: known === undefined ? null : `/sim/${publicKey.slice(0, 8)}`,
      addresses: [],
      latencyMs: known === undefined ? null : 1,
      clockOffsetMs: null,
      wireVersion: known?.node.wire ?? null,
      isResponsive: known !== undefined,
      lastWireVersion: this.#lastWires.get(publicKey) ?? null,
      nonVotingReasons: known?.nonVotingReasons ?? null,
      connectedSince: known?.sinceMs ?? null,
      bannedUntil: null,
      lastError: null,
      seq: known?.seq ?? null,
      lcl: known?.lcl ?? null,
      unreached: []
    }
    return info as PeerInfo
  }

  setMembers(): void {}

  /** The check of versions in a hello. */
  accepts(other: SimNetwork): boolean {
    return other.wire >= (runIn(this.process, () => this.#options.node.oldestWire?.(other.publicKey)) ?? 0)
  }

  dropOutdated(): void {
    for (const { node } of [...this.#peers.values()]) if (!this.accepts(node)) this.#hub.part(this, node)
  }

  reachability(): ReachabilityInfo {
    const lists = { observed: [], addresses: [], dialledAt: [], relays: [], portMappings: [] }
    return { state: 'public', source: 'config', natKind: 'none', offersRelay: false, portMappingError: null, ...lists }
  }

  duplicateKeys(): never[] {
    return []
  }

  waiting(): never[] {
    return []
  }

  relayUses(): never[] {
    return []
  }

  sinceLossMs(validator?: PublicKey): number {
    const losses = validator === undefined ? this.#lostMs.values() : [this.#lostMs.get(validator) ?? this.#startedMs]
    return this.#hub.clock.nowMs - Math.max(this.#startedMs, ...losses)
  }

  addresses(): string[] {
    return []
  }

  /** Tells the peers how far this node is; now or as soon as the interval allows. */
  /** The simulated gossip repairs no losses, so it has no offers. */
  withdraw(): void {}

  updateSelf(): void {
    if (this.#isStatusDue || !this.isOpen) return
    this.#isStatusDue = true
    const waitMs = Math.max(0, this.#lastStatusMs + STATUS_INTERVAL_MS - this.#hub.clock.nowMs)
    this.process.after(waitMs, () => {
      this.#isStatusDue = false
      this.#lastStatusMs = this.#hub.clock.nowMs
      if (!this.isOpen) return
      for (const { node } of this.#peers.values()) this.#tell(node)
    })
  }

  /** How far this node is, as it says. Of its reasons for not voting, only a backlog is simulated. */
  get #place(): Place {
    const { seq, lcl, nonVotingReasons: reasons = [] } = runIn(this.process, () => this.#options.node.describe())
    const nonVotingReasons = reasons.filter((reason) => reason === 'backlog')
    return { seq: this.#hub.manners.get(this.publicKey)?.claims(seq) ?? seq, lcl, nonVotingReasons }
  }

  /** On the connection to that peer: a cut way holds it up and loses nothing. */
  #tell(node: SimNetwork): void {
    if (!this.isOpen || !this.process.isAlive || !this.isConnected(node)) return
    if (this.#hub.isCut(this.publicKey, node.publicKey)) {
      if (this.#heldUp.has(node)) return
      this.#heldUp.add(node)
      this.#hub.clock.schedule(CUT_RETRY_MS, () => {
        this.#heldUp.delete(node)
        this.#tell(node)
      })
      return
    }
    const place = this.#place
    this.#hub.clock.schedule(this.#hub.delay(), () => node.#hear(this, place))
  }

  #hear(from: SimNetwork, place: Place): void {
    const known = this.#peers.get(from.publicKey)
    if (!this.isOpen || !this.process.isAlive || known?.node !== from) return
    const { seq, lcl } = Object.assign(known, place)
    this.#emit('peer:status', { publicKey: from.publicKey, status: { seq, lcl } } as NetworkEvents['peer:status'])
  }

  isConnected(other: SimNetwork): boolean {
    return this.#peers.get(other.publicKey)?.node === other
  }

  meet(other: SimNetwork): void {
    const { seq, lcl, nonVotingReasons } = other.#place
    const sinceMs = runIn(this.process, () => Date.now())
    this.#peers.set(other.publicKey, { node: other, sinceMs, seq, lcl, nonVotingReasons })
    this.#lastWires.set(other.publicKey, other.wire)
    this.#emit('peer:connect', { publicKey: other.publicKey, role: 'validator', address: '/sim' })
    this.#emit('peer:status', { publicKey: other.publicKey, status: { seq, lcl } } as NetworkEvents['peer:status'])
    this.#emit('peer:ready', { publicKey: other.publicKey })
  }

  lose(other: SimNetwork): void {
    if (!this.isConnected(other)) return
    this.#peers.delete(other.publicKey)
    this.#lostMs.set(other.publicKey, this.#hub.clock.nowMs)
    for (const exchange of this.#exchanges.get(other) ?? []) exchange.cut()
    this.#exchanges.delete(other)
    this.#emit('peer:disconnect', { publicKey: other.publicKey, reason: 'gone' })
  }
}
