import { type GossipSub, type GossipSubComponents, gossipsub } from '@libp2p/gossipsub'
import type { Connection, PeerId, Startable, Stream, Topology } from '@libp2p/interface'
import type { NetworkLimits } from '../limits.js'
import { afterHello, type HelloGate, interceptStreams } from '../patches/registrar.js'
import type { Topic } from '../types.js'
import { withDeadline } from '../wire/deadline.js'
import { sendConsensusFirst } from './gossip-order.js'
import {
  type GossipInternals,
  type GossipMessage,
  type GossipStream,
  gossipsubOptions,
  type MessageId,
  messageIdOf,
  type OutboundGossip,
  type Rpc,
  withInternals
} from './gossipsub.js'

const OPEN_TIMEOUT_MS = 10_000
/** A smaller backward step of the wall clock is ignored. */
const CLOCK_STEP_MS = 10_000

/** The work that the owner of the router does in gossipsub's place. */
export interface RouterOwner {
  readonly topics: Record<Topic, string>
  /** A peer that has passed hello opens a stream. Throwing refuses the stream. */
  onStream(connection: Connection): void
  read(peerId: PeerId, stream: Stream): void
}

/** gossipsub with its repairs. Only this class uses gossipsub's private members; gossipsub.ts says why each is needed. */
export class GossipRouter {
  readonly #pubsub: GossipSub & GossipInternals
  readonly #limits: NetworkLimits
  readonly #partyLine: string
  readonly #createStream: GossipInternals['createOutboundStream']
  /** For each peer whose stream is being opened: the connection in use, and the one to try afterwards. */
  readonly #opening = new Map<string, { connection: Connection; next?: Connection }>()
  /** The messages that enter gossipsub's cache with its next heartbeat. */
  #offers: { id: MessageId; message: GossipMessage }[] = []
  #topology: Topology | null = null
  /** The wall clock minus the monotonic clock. */
  #clockAheadMs = Date.now() - performance.now()

  constructor(components: GossipSubComponents, limits: NetworkLimits, gate: HelloGate, owner: RouterOwner) {
    this.#limits = limits
    this.#partyLine = owner.topics.npl
    const intercept = afterHello(gate, (handler, stream, connection) => {
      owner.onStream(connection)
      return handler(stream, connection)
    })
    // libp2p would tell gossipsub of every connection. `attach` names only the primary connection of an admitted peer.
    const gated = interceptStreams(components, intercept, {
      register: async (protocol, topology) => {
        this.#topology = topology
        return protocol
      },
      unregister: () => {
        this.#topology = null
      }
    })
    const pubsub = withInternals(gossipsub(gossipsubOptions(limits, Object.values(owner.topics)))(gated))
    this.#pubsub = pubsub
    this.#createStream = pubsub.createOutboundStream.bind(pubsub)
    pubsub.createOutboundStream = async (peerId, connection) => void this.#open(peerId, connection)
    const heartbeat = pubsub.heartbeat.bind(pubsub)
    pubsub.heartbeat = () => {
      for (const { id, message } of this.#offers.splice(0)) {
        pubsub.mcache.put({ msgId: Buffer.from(id, 'hex'), msgIdStr: id }, message, true)
      }
      return heartbeat()
    }
    pubsub.createInboundStream = (peerId, stream) => {
      const close = () => stream.close().catch((error: Error) => stream.abort(error))
      void pubsub.streamsInbound.get(peerId.toString())?.close()
      pubsub.streamsInbound.set(peerId.toString(), { rawStream: stream, close })
      owner.read(peerId, stream)
    }
  }

  get pubsub(): GossipSub & Startable {
    return this.#pubsub
  }

  attach(connection: Connection): void {
    void this.#topology?.onConnect?.(connection.remotePeer, connection)
  }

  detach(peerId: PeerId): void {
    void this.#topology?.onDisconnect?.(peerId)
  }

  outbound(id: string): Stream | undefined {
    return this.#pubsub.streamsOutbound.get(id)?.rawStream
  }

  subscribers(topic: string): Iterable<string> {
    return this.#pubsub.topics.get(topic) ?? []
  }

  /** Hands gossipsub a frame's subscriptions and control messages. */
  receiveControl(from: PeerId, rpc: Rpc): Promise<void> {
    return this.#pubsub.handleReceivedRpc(from, { ...rpc, messages: [] })
  }

  /** Returns the id of a new message, or null for a duplicate. */
  markSeen(data: Uint8Array): MessageId | null {
    const id = messageIdOf(data)
    if (this.#pubsub.seenCache.has(id)) return null
    this.#pubsub.seenCache.put(id)
    return id
  }

  /** gossipsub announces the message by IHAVE, and sends it to the peers that ask. */
  offer(id: MessageId, message: GossipMessage): void {
    this.#offers.push({ id, message })
  }

  /** Drops the topic's offers that have not been announced yet. */
  withdraw(topic: string): void {
    this.#offers = this.#offers.filter(({ message }) => message.topic !== topic)
  }

  /** Returns false if the peer has no open stream. */
  send(id: string, frame: Uint8Array): boolean {
    const stream = this.#pubsub.streamsOutbound.get(id)
    try {
      stream?.pushPrefixed(frame)
      return stream !== undefined
    } catch {
      return false
    }
  }

  abortStreams(id: string, reason: Error): void {
    this.#pubsub.streamsInbound.get(id)?.rawStream.abort(reason)
    this.outbound(id)?.abort(reason)
  }

  /** Replaces the peer's outbound stream by one on `connection`. Returns the old stream, or null if that ended meanwhile. */
  async replaceOutbound(id: string, connection: Connection): Promise<GossipStream | null> {
    const { streamsOutbound, protocols } = this.#pubsub
    const old = streamsOutbound.get(id)
    const stream = await withDeadline(OPEN_TIMEOUT_MS, undefined, (signal) =>
      connection.newStream(protocols, { signal })
    )
    if (old === undefined || streamsOutbound.get(id) !== old) {
      stream.abort(new Error('the peer has another stream'))
      return null
    }
    // gossipsub does not export the class.
    const OutboundStream = old.constructor as new (raw: Stream, onError: () => void, options: object) => OutboundGossip
    const next = new OutboundStream(stream, () => {}, { maxBufferSize: this.#limits.maxGossipBacklogBytes })
    sendConsensusFirst(next, this.#partyLine)
    stream.addEventListener('close', () => {
      if (streamsOutbound.get(id) === next) streamsOutbound.delete(id)
    })
    streamsOutbound.set(id, next)
    return old
  }

  /** Clears gossipsub's caches when the wall clock has stepped back. Runs every second. */
  followClock(): void {
    const aheadMs = Date.now() - performance.now()
    if (this.#clockAheadMs - aheadMs > CLOCK_STEP_MS) {
      this.#pubsub.seenCache.clear()
      this.#pubsub.backoff.clear()
    }
    this.#clockAheadMs = aheadMs
  }

  /** Opens one stream at a time for each peer, and the streams of different peers in parallel. */
  async #open(peerId: PeerId, connection: Connection): Promise<void> {
    const id = peerId.toString()
    const running = this.#opening.get(id)
    if (running !== undefined) {
      if (running.connection !== connection) running.next = connection
      return
    }
    this.#opening.set(id, { connection })
    try {
      const before = this.#pubsub.streamsOutbound.get(id)
      await this.#createStream(peerId, connection)
      const stream = this.#pubsub.streamsOutbound.get(id)
      if (stream !== undefined && stream !== before) sendConsensusFirst(stream, this.#partyLine)
    } finally {
      const next = this.#opening.get(id)?.next
      this.#opening.delete(id)
      if (next !== undefined) void this.#open(peerId, next)
    }
  }
}
