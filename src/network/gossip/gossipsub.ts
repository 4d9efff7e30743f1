/**
 * Configures libp2p's gossipsub, and isolates it from the network: it is given in-memory streams, whose other ends
 * gossip.ts connects to the real ones. Only the library's exported interface is used.
 */

import {
  type GossipSub,
  type GossipSubComponents,
  type GossipsubOpts,
  gossipsub,
  StrictNoSign,
  type TopicValidatorFn
} from '@libp2p/gossipsub'
import { type Connection, type PeerId, type StreamHandler, start, stop, type Topology } from '@libp2p/interface'
import { toHex } from '../../base/crypto/index.ts'
import type { Chunk } from '../wire/chunks.ts'
import { withOverrides } from '../wire/registrar.ts'
import { MAX_FRAME_BYTES, withLength } from './gossip-frame.ts'
import { messageIdOf } from './gossip-message.ts'
import { LocalStream } from './local-stream.ts'

const OPTIONS: Partial<GossipsubOpts> = {
  // There is no mesh: a message is encoded once and goes straight to every subscriber.
  D: 0,
  Dlo: 0,
  Dhi: 0,
  Dout: 0,
  Dscore: 0,
  floodPublish: true,
  batchPublish: true,
  idontwantMinDataSize: Number.POSITIVE_INFINITY,
  tagMeshPeers: false,
  fallbackToFloodsub: false,
  // The content carries its own signatures.
  globalSignaturePolicy: StrictNoSign,
  msgIdFn: ({ data }) => messageIdOf(data),
  msgIdToStrFn: toHex,
  allowPublishToZeroTopicPeers: true,
  ignoreDuplicatePublishError: true,
  maxInboundDataLength: MAX_FRAME_BYTES,
  mcacheLength: 3,
  mcacheGossip: 2,
  // Peers are scored by scores.ts alone; gossipsub would score down whoever shares an address with ten others.
  scoreParams: { IPColocationFactorWeight: 0, behaviourPenaltyWeight: 0 }
}

/**
 * gossipsub, connected to each admitted peer by one stream in memory.
 *
 * On libp2p's streams it would serve anybody, buffer without backpressure, wait for a slow peer before it opens the next
 * peer's stream, and stay on a peer's first connection. GossipReader and PeerOutbox therefore sit in between.
 * Test: stock-gossipsub.test.ts.
 */
export class Pubsub {
  readonly #gossipsub: GossipSub
  readonly #components: GossipSubComponents
  readonly #topics: readonly string[]
  readonly #streams = new Map<string, LocalStream>()
  /** What gossipsub registers at its start. */
  #onStream: StreamHandler | null = null
  #topology: Topology | null = null

  constructor(
    components: GossipSubComponents,
    topics: readonly string[],
    validate: TopicValidatorFn,
    onSubscription: (peer: PeerId) => void
  ) {
    this.#components = components
    this.#topics = topics
    const registrar = withOverrides(components.registrar, {
      handle: async (_, handler) => {
        this.#onStream = handler
      },
      unhandle: async () => {
        this.#onStream = null
      },
      register: async (protocol, topology) => {
        this.#topology = topology
        return protocol
      },
      unregister: () => {
        this.#topology = null
      }
    })
    this.#gossipsub = gossipsub({ ...OPTIONS, allowedTopics: [...topics] })(withOverrides(components, { registrar }))
    for (const topic of topics) this.#gossipsub.topicValidators.set(topic, validate)
    this.#gossipsub.addEventListener('subscription-change', ({ detail }) => onSubscription(detail.peerId))
  }

  get protocols(): string[] {
    return this.#gossipsub.protocols
  }

  async start(): Promise<void> {
    await start(this.#gossipsub)
    for (const topic of this.#topics) this.#gossipsub.subscribe(topic)
  }

  async stop(): Promise<void> {
    await stop(this.#gossipsub)
  }

  /** @param send takes each frame that gossipsub writes to the peer */
  add(connection: Connection, send: (frame: Chunk) => void): void {
    const log = this.#components.logger.forComponent('libp2p:gossipsub:stream')
    const stream = new LocalStream(this.protocols[0] as string, log, send)
    this.#streams.set(connection.remotePeer.toString(), stream)
    void this.#onStream?.(stream, withOverrides(connection, { newStream: async () => stream }))
  }

  remove(peer: PeerId): void {
    void this.#topology?.onDisconnect?.(peer)
    this.#streams.get(peer.toString())?.onRemoteCloseWrite()
    this.#streams.delete(peer.toString())
  }

  /** Hands gossipsub an encoded RPC of the peer. Resolves when it has been handled, which takes only microtasks. */
  receive(peer: PeerId, rpc: Uint8Array): Promise<void> {
    this.#streams.get(peer.toString())?.deliver(withLength(rpc))
    // A tick that a microtask schedules runs after all further microtasks.
    return new Promise((resolve) => void Promise.resolve().then(() => process.nextTick(resolve)))
  }

  /** Sends nothing if gossipsub has seen the message before, or does not run. */
  async publish(topic: string, data: Uint8Array): Promise<void> {
    if (this.#onStream !== null) await this.#gossipsub.publish(topic, data)
  }

  subscribers(topic: string): PeerId[] {
    return this.#gossipsub.getSubscribers(topic)
  }
}
