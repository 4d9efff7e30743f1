/**
 * The broadcast service, with two topics: `consensus`, and `npl` for messages between the contract's instances. It uses
 * libp2p's gossipsub for subscriptions, deduplication and the repair of losses, but owns the network streams itself, in
 * order to apply backpressure and to move a peer's gossip to another connection.
 *
 * Inbound, a frame passes gossip-reader.ts, intake.ts and gossipsub (gossipsub.ts), and reaches the topic's handler.
 * Outbound, gossipsub writes to each peer's outbox.ts. Only peers that have passed the hello handshake take part.
 */

import { type GossipSubComponents, TopicValidatorResult } from '@libp2p/gossipsub'
import { RPC } from '@libp2p/gossipsub/message'
import type { Connection, Startable, Stream } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { Mutex } from '../../base/util/mutex.ts'
import type { Context } from '../context.ts'
import { NetworkError } from '../errors.ts'
import type { Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import type { PublishOptions, Topic } from '../types.ts'
import { cutSlowest } from './gossip-backlog.ts'
import { encodeSubscriptions, encodeTip, withLength } from './gossip-frame.ts'
import { encodeMessage, MAX_CONTENT_BYTES, TOPICS } from './gossip-message.ts'
import { GossipReader } from './gossip-reader.ts'
import { Pubsub } from './gossipsub.ts'
import { Intake } from './intake.ts'
import { PeerOutbox } from './outbox.ts'

/** A peer has one inbound stream, and a second while its gossip moves to another connection. */
const INBOUND_MAX = 2
/** A smaller backward step of the wall clock is ignored. */
const CLOCK_STEP_MS = 10_000

export interface GossipParts extends Context {
  peers: Peers
}

interface GossipPeer {
  peer: Peer
  outbox: PeerOutbox
  /** The newest comes last. */
  inbound: { stream: Stream; connection: Connection }[]
}

export class Gossip implements Startable {
  readonly #parts: GossipParts
  readonly #components: GossipSubComponents
  readonly #topics: Record<Topic, string>
  readonly #peers = new Map<PublicKey, GossipPeer>()
  /** The key of each peer id. */
  readonly #keys = new Map<string, PublicKey>()
  #pubsub: Pubsub
  /** gossipsub's `publish` takes a few microtasks, in which a later message must not overtake. */
  readonly #sending = new Mutex()
  /** The wall clock minus the monotonic clock. */
  #clockAheadMs = Date.now() - performance.now()
  readonly intake: Intake

  constructor(parts: GossipParts, components: GossipSubComponents) {
    this.#parts = parts
    this.#components = components
    const { options, peers } = parts
    this.#topics = { consensus: `/hp/${options.networkId}/consensus/1`, npl: `/hp/${options.networkId}/npl/1` }
    this.#pubsub = this.#createPubsub()
    this.intake = new Intake({
      ...parts,
      topics: this.#topics,
      receive: (from, rpc) => this.#pubsub.receive(from, rpc),
      sendTo: (keys, topic, data) => this.#sendTo(keys, topic, data)
    })
    peers.events.on('connect', (peer) => this.#add(peer))
    peers.events.on('rebind', ({ publicKey }) => this.followPrimary(publicKey))
    peers.events.on('disconnect', (peer) => this.#remove(peer))
  }

  /** libp2p starts and stops this service. */
  async start(): Promise<void> {
    await this.#pubsub.start()
    const { registrar } = this.#components
    for (const protocol of this.#pubsub.protocols) {
      await registrar.handle(protocol, this.#read.bind(this), { maxInboundStreams: 2 * INBOUND_MAX })
    }
  }

  async stop(): Promise<void> {
    for (const { outbox } of this.#peers.values()) outbox.close()
    for (const protocol of this.#pubsub.protocols) await this.#components.registrar.unhandle(protocol)
    await this.#pubsub.stop()
  }

  /**
   * Sends to every subscriber. The same content reaches a node once in two minutes, unless `resend` is set. Throws
   * NetworkError 'too-large'.
   */
  async publish(topic: Topic, content: Uint8Array, { resend = false }: PublishOptions): Promise<void> {
    const max = Math.min(this.#parts.limits.maxGossipBytes, MAX_CONTENT_BYTES)
    if (content.byteLength > max) {
      throw new NetworkError('too-large', `a gossip message may have ${max} bytes; this one has ${content.byteLength}`)
    }
    const data = encodeMessage(topic, content, resend)
    await this.#sending.run(() => this.#pubsub.publish(this.#topics[topic], data))
  }

  /** Sends a published message to a subscriber that came too late for it. */
  repeatTo(peer: PublicKey, topic: Topic, content: Uint8Array): void {
    const data = encodeMessage(topic, content, false)
    void this.#sending.run(() => this.#sendTo([peer], topic, data))
  }

  /** Returns false if the peer has no gossip stream. The peer's node emits 'peer:tip'. */
  sendTip(publicKey: PublicKey, tip: Uint8Array): boolean {
    return this.#peers.get(publicKey)?.outbox.send(withLength(encodeTip(tip))) ?? false
  }

  subscribers(topic: Topic): PublicKey[] {
    return this.#pubsub.subscribers(this.#topics[topic]).flatMap((peerId) => {
      const key = this.#keys.get(peerId.toString())
      // A message reaches the peer only once our outbound stream is open.
      return key !== undefined && this.#peers.get(key)?.outbox.connection ? [key] : []
    })
  }

  /** Emits 'peer:ready' once the peer has subscribed to both topics. */
  #checkReady(publicKey: PublicKey): void {
    const peer = this.#parts.peers.get(publicKey)
    if (peer === undefined || peer.ready) return
    peer.ready = TOPICS.every((topic) => this.subscribers(topic).includes(publicKey))
    if (peer.ready) this.#parts.events.emit('peer:ready', { publicKey })
  }

  /** Opens an outbound stream on the peer's primary connection, unless it has one. */
  followPrimary(publicKey: PublicKey): void {
    const to = this.#peers.get(publicKey)
    to?.outbox
      .use(to.peer.primary.connection)
      .then(() => this.#checkReady(publicKey))
      .catch((error: unknown) => this.#parts.log.debug({ err: error, peer: publicKey }, 'no gossip stream opened yet'))
  }

  /** Whether the connection carries the peer's gossip in both directions. */
  isOn(publicKey: PublicKey, connection: Connection): boolean {
    const peer = this.#peers.get(publicKey)
    return peer?.outbox.connection === connection && peer.inbound.at(-1)?.connection === connection
  }

  /** Resets both gossip streams. Each side then opens a new one. */
  reopen(publicKey: PublicKey): void {
    const peer = this.#peers.get(publicKey)
    const reason = new Error('no gossip is arriving; reopening the stream')
    for (const { stream } of peer?.inbound ?? []) stream.abort(reason)
    peer?.outbox.abort(reason)
    this.followPrimary(publicKey)
  }

  /** Bounds the unsent gossip for peers outside the UNL. Runs every second. */
  cutSlowest(): void {
    const { members, limits } = this.#parts
    const outboxes = [...this.#peers].flatMap(([key, { outbox }]) => (members.isValidator(key) ? [] : [outbox]))
    cutSlowest(outboxes, limits.maxUnsentGossipBytes)
  }

  /** gossipsub's caches expire by the wall clock and keep growing after it steps back, so it is then replaced. */
  async followClock(): Promise<void> {
    const aheadMs = Date.now() - performance.now()
    const hasSteppedBack = this.#clockAheadMs - aheadMs > CLOCK_STEP_MS
    this.#clockAheadMs = aheadMs
    if (!hasSteppedBack) return
    const old = this.#pubsub
    const next = this.#createPubsub()
    await next.start()
    this.#pubsub = next
    for (const { peer, outbox } of this.#peers.values())
      next.add(peer.primary.connection, (frame) => outbox.send(frame))
    for (const topic of Object.values(this.#topics)) {
      for (const peerId of old.subscribers(topic)) void next.receive(peerId, encodeSubscriptions([topic]))
    }
    await old.stop()
  }

  #createPubsub(): Pubsub {
    return new Pubsub(
      this.#components,
      Object.values(this.#topics),
      (peerId, message) => {
        const from = this.#keys.get(peerId.toString())
        return from === undefined ? TopicValidatorResult.Ignore : this.intake.validate(from, message)
      },
      (peerId) => {
        const key = this.#keys.get(peerId.toString())
        if (key !== undefined) this.#checkReady(key)
      }
    )
  }

  #add(peer: Peer): void {
    const { publicKey, primary } = peer
    const outbox = new PeerOutbox({
      protocols: this.#pubsub.protocols,
      topics: this.#topics,
      maxBytes: this.#parts.limits.maxGossipBacklogBytes,
      onSend: (bytes) => this.#parts.peers.count(publicKey, 'out', bytes),
      isMuted: () => this.#parts.options.node.isHeld?.(publicKey) === true
    })
    this.#peers.set(publicKey, { peer, outbox, inbound: [] })
    this.#keys.set(primary.connection.remotePeer.toString(), publicKey)
    this.#pubsub.add(primary.connection, (frame) => outbox.send(frame))
    this.followPrimary(publicKey)
  }

  #remove({ publicKey, primary: { connection } }: Peer): void {
    this.#peers.get(publicKey)?.outbox.close()
    this.#peers.delete(publicKey)
    this.#keys.delete(connection.remotePeer.toString())
    this.#pubsub.remove(connection.remotePeer)
  }

  #read(stream: Stream, connection: Connection): void {
    const key = this.#keys.get(connection.remotePeer.toString())
    const from = key === undefined ? undefined : this.#peers.get(key)
    if (from === undefined) throw new Error('the peer has not passed hello')
    from.inbound.push({ stream, connection })
    from.inbound.at(-INBOUND_MAX - 1)?.stream.abort(new Error('the peer has newer streams'))
    void new GossipReader({ ...this.#parts, intake: this.intake }, from.peer, stream).run().finally(() => {
      from.inbound = from.inbound.filter((each) => each.stream !== stream)
    })
    // The peer may have reset our stream as well.
    this.followPrimary(from.peer.publicKey)
  }

  /** gossipsub has no call that sends to chosen peers. */
  #sendTo(keys: readonly PublicKey[], topic: Topic, data: Uint8Array): void {
    if (keys.length === 0) return
    const frame = withLength(RPC.encode({ messages: [{ topic: this.#topics[topic], data }] }))
    for (const key of keys) this.#peers.get(key)?.outbox.send(frame)
  }
}
