/** Publishes on the gossip topics, and keeps each peer's gossip streams. */
import type { GossipSubComponents } from '@libp2p/gossipsub'
import type { Connection, PeerId, Startable, Stream } from '@libp2p/interface'
import type { PublicKey } from '../../model/index.js'
import { WIRE } from '../../model/wire.js'
import { toPeerId } from '../addresses/peer-id.js'
import type { Context } from '../context.js'
import { NetworkError } from '../errors.js'
import type { Peers } from '../peers/peers.js'
import { newestOf } from '../peers/versions.js'
import type { PublishOptions, Topic } from '../types.js'
import { cutSlowest } from './gossip-backlog.js'
import { encodeMessageFrame, encodeTipFrame } from './gossip-frame.js'
import { encodeMessage, MAX_CONTENT_BYTES, TOPICS } from './gossip-message.js'
import { GossipReader } from './gossip-reader.js'
import { GossipRouter, type RouterOwner } from './gossip-router.js'
import { READERS_MAX } from './gossipsub.js'
import { Intake } from './intake.js'

export interface GossipParts extends Context {
  peers: Peers
}

interface GossipPeer {
  publicKey: PublicKey
  /** The connections of the streams in use. */
  inbound: Connection | null
  outbound: Connection | null
  moving: boolean
  /** One reader for each inbound stream. There are two while gossip moves to another connection. */
  readers: GossipReader[]
}

export class Gossip implements RouterOwner, Startable {
  readonly #parts: GossipParts
  readonly #peers = new Map<string, GossipPeer>()
  readonly #deferred: Partial<Record<Topic, NodeJS.Timeout>> = {}
  readonly topics: Record<Topic, string>
  readonly router: GossipRouter
  readonly intake: Intake

  constructor(parts: GossipParts, components: GossipSubComponents) {
    this.#parts = parts
    const { limits, options, peers } = parts
    this.topics = { consensus: `/hp/${options.networkId}/consensus/1`, npl: `/hp/${options.networkId}/npl/1` }
    this.router = new GossipRouter(components, limits, peers, this)
    this.intake = new Intake({ ...parts, router: this.router, topics: this.topics })
    peers.events.on('connect', ({ publicKey, primary }) => this.#attach(publicKey, primary.connection))
    peers.events.on('rebind', ({ publicKey }) => this.#attachSoon(publicKey))
    peers.events.on('disconnect', ({ primary: { connection } }) => {
      if (this.#peers.delete(connection.remotePeer.toString())) this.router.detach(connection.remotePeer)
    })
  }

  async stop(): Promise<void> {
    for (const topic of TOPICS) clearTimeout(this.#deferred[topic])
    await this.router.pubsub.stop()
  }

  /** libp2p starts and stops this service. */
  async start(): Promise<void> {
    const { pubsub } = this.router
    await pubsub.start()
    for (const topic of TOPICS) pubsub.subscribe(this.topics[topic])
    pubsub.addEventListener('subscription-change', (event) => {
      const peer = this.#peers.get(event.detail.peerId.toString())
      if (peer !== undefined) this.checkReady(peer.publicKey)
    })
  }

  /**
   * Sends to every subscriber. The same content reaches a node once in two minutes, unless `resend` is set. Throws
   * NetworkError 'too-large'.
   */
  publish(topic: Topic, content: Uint8Array, { resend = false, deferred = [] }: PublishOptions): void {
    const max = Math.min(this.#parts.limits.maxGossipBytes, MAX_CONTENT_BYTES)
    if (content.byteLength > max) {
      throw new NetworkError('too-large', `a gossip message may have ${max} bytes; this one has ${content.byteLength}`)
    }
    const message = { topic: this.topics[topic], data: encodeMessage(topic, content, resend) }
    const messageId = this.router.markSeen(message.data)
    if (messageId === null) return
    this.router.offer(messageId, message)
    const frame = encodeMessageFrame(message)
    const send = (toDeferred: boolean): void => {
      for (const id of this.router.subscribers(message.topic)) {
        const key = this.#peers.get(id)?.publicKey
        if (key !== undefined && deferred.includes(key) === toDeferred && this.router.send(id, frame))
          this.#parts.peers.count(key, 'out', message.data.byteLength)
      }
    }
    send(false)
    clearTimeout(this.#deferred[topic])
    if (deferred.length > 0) this.#deferred[topic] = setTimeout(send, this.#parts.limits.deferredGossipMs, true)
  }

  /** Sends a published message to a subscriber that came too late for it. */
  repeatTo(peer: PublicKey, topic: Topic, content: Uint8Array): void {
    const message = { topic: this.topics[topic], data: encodeMessage(topic, content, false) }
    if (this.router.send(toPeerId(peer).toString(), encodeMessageFrame(message)))
      this.#parts.peers.count(peer, 'out', message.data.byteLength)
  }

  /** Returns false if the peer has no gossip stream, or knows no tips. The peer's node emits 'peer:tip'. */
  sendTip(peer: PublicKey, tip: Uint8Array): boolean {
    const hello = this.#parts.peers.get(peer)?.hello
    if (hello === undefined || newestOf(hello) < WIRE.tips) return false
    return this.router.send(toPeerId(peer).toString(), encodeTipFrame(tip))
  }

  subscribers(topic: Topic): PublicKey[] {
    return [...this.router.subscribers(this.topics[topic])].flatMap((id) => {
      const peer = this.#peers.get(id)
      // A message reaches the peer only once our outbound stream is open.
      return peer !== undefined && this.router.outbound(id) !== undefined ? [peer.publicKey] : []
    })
  }

  /** Emits 'peer:ready' once the peer has subscribed to both topics. */
  checkReady(publicKey: PublicKey): void {
    const peer = this.#parts.peers.get(publicKey)
    if (peer === undefined || peer.ready) return
    peer.ready = TOPICS.every((topic) => this.subscribers(topic).includes(publicKey))
    if (peer.ready) this.#parts.events.emit('peer:ready', { publicKey })
  }

  #attach(publicKey: PublicKey, connection: Connection): void {
    const id = connection.remotePeer.toString()
    const peer = this.#peers.get(id) ?? { publicKey, inbound: null, outbound: null, moving: false, readers: [] }
    this.#peers.set(id, peer)
    if (this.router.outbound(id) === undefined) peer.outbound = connection
    this.router.attach(connection)
  }

  /** gossipsub needs one turn of the event loop to notice that the old stream has ended. */
  #attachSoon(publicKey: PublicKey): void {
    setImmediate(() => {
      const connection = this.#parts.peers.connectionOf(publicKey)
      if (connection?.status === 'open') this.#attach(publicKey, connection)
    })
  }

  /** Sends further gossip over this connection while the old stream drains. On failure the old stream stays in use. */
  async move(publicKey: PublicKey, connection: Connection): Promise<void> {
    const id = toPeerId(publicKey).toString()
    const peer = this.#peers.get(id)
    if (this.router.outbound(id) === undefined) return this.#attach(publicKey, connection)
    if (peer === undefined || peer.moving || peer.outbound === connection) return
    peer.moving = true
    try {
      const old = await this.router.replaceOutbound(id, connection)
      if (old === null) return
      peer.outbound = connection
      await old.close()
    } catch (error) {
      this.#parts.log.debug({ err: error, peer: publicKey }, 'gossip could not move to another connection yet')
    } finally {
      peer.moving = false
    }
  }

  /** Whether the connection carries gossip in both directions. */
  isOn(connection: Connection): boolean {
    const id = connection.remotePeer.toString()
    const peer = this.#peers.get(id)
    return peer?.inbound === connection && peer.outbound === connection && this.router.outbound(id) !== undefined
  }

  /** Resets both gossip streams. Each side then opens a new one. */
  reopen(publicKey: PublicKey): void {
    this.router.abortStreams(toPeerId(publicKey).toString(), new Error('no gossip comes; the stream is opened anew'))
    this.#attachSoon(publicKey)
  }

  /** Bounds the unsent gossip for peers outside the UNL. Runs every second. */
  cutSlowest(): void {
    const streams = [...this.#peers].flatMap(([id, { publicKey }]) => {
      const stream = this.router.outbound(id)
      return stream === undefined || this.#parts.members.isValidator(publicKey) ? [] : [stream]
    })
    cutSlowest(streams, this.#parts.limits.maxUnsentGossipBytes)
  }

  onStream(connection: Connection): void {
    const peer = this.#peers.get(connection.remotePeer.toString())
    if (peer === undefined) throw new Error('the peer has not passed hello')
    peer.inbound = connection
  }

  read(peerId: PeerId, stream: Stream): void {
    const peer = this.#peers.get(peerId.toString())
    const sender = peer && this.#parts.peers.get(peer.publicKey)
    if (peer === undefined || sender === undefined) return
    const reader = new GossipReader({ ...this.#parts, intake: this.intake }, sender, stream)
    peer.readers.push(reader)
    if (peer.readers.length > READERS_MAX) peer.readers[0]?.stop()
    void reader.run().finally(() => {
      peer.readers = peer.readers.filter((each) => each !== reader)
    })
  }
}
