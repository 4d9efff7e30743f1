/** gossipsub's options, and the private members that gossip-router.ts relies on. */
import { type GossipSub, type gossipsub, StrictNoSign } from '@libp2p/gossipsub'
import type { Connection, PeerId, Startable, Stream } from '@libp2p/interface'
import { internalsOf } from '../../base/internals.js'
import { blake3Hex, toHex } from '../../crypto/index.js'
import type { NetworkLimits } from '../limits.js'
import type { Chunk } from '../wire/chunks.js'

const MESSAGE_ID_BYTES = 20
/** A peer has one inbound stream, and a second while its gossip moves to another connection. */
export const READERS_MAX = 2

export interface GossipMessage {
  topic: string
  data: Uint8Array
}

/** A message's id, in hex. */
export type MessageId = string

export interface Rpc {
  subscriptions: unknown[]
  messages: Partial<GossipMessage & Record<'from' | 'seqno' | 'signature' | 'key', Uint8Array>>[]
  control?: Record<string, unknown[] | undefined>
  tip?: Uint8Array
}

export function messageIdOf(data: Uint8Array): MessageId {
  return blake3Hex(data).slice(0, 2 * MESSAGE_ID_BYTES)
}

/** gossipsub's wrapper around a stream. */
export interface GossipStream {
  rawStream: Stream
  close(): Promise<void>
}

export interface OutboundGossip extends GossipStream {
  /** Sends a frame, which has its length before it. */
  pushPrefixed(frame: Chunk): void
}

/**
 * The faults that need these members, and their tests:
 *
 * - `createInboundStream`, `streamsInbound`, `handleReceivedRpc`: its reader has no backpressure, and ignores bad
 * frames (hostile.test.ts).
 * - `createOutboundStream`: it opens streams one by one, and gives no topic priority (gossip-order.test.ts).
 * - `streamsOutbound`, `protocols`: it cannot reopen a stream or move it to another connection (silence.test.ts,
 * paths.test.ts).
 * - `topics`, `seenCache`, `mcache`: its scores, events and promises make a small message expensive, and without a mesh
 * it forwards nothing. Messages therefore only enter its caches, from which it repairs losses (paths.test.ts).
 * - `heartbeat`: it announces every vote to every peer, long after the vote's ledger has closed (paths.test.ts).
 */
export interface GossipInternals extends Startable {
  protocols: string[]
  heartbeat(): Promise<void>
  handleReceivedRpc(from: PeerId, rpc: Rpc): Promise<void>
  createOutboundStream(peerId: PeerId, connection: Connection): Promise<void>
  createInboundStream(peerId: PeerId, stream: Stream): void
  /** The subscribers of each topic. */
  topics: Map<string, Set<string>>
  mcache: { put(id: { msgId: Uint8Array; msgIdStr: string }, message: GossipMessage, isValidated: boolean): unknown }
  streamsOutbound: Map<string, OutboundGossip>
  streamsInbound: Map<string, GossipStream>
  /** These caches expire by the wall clock, and keep growing after it steps back (cluster.test.ts). */
  seenCache: Clearable & { has(id: string): boolean; put(id: string): unknown }
  backoff: Clearable
}

const NAMES = [
  'protocols',
  'heartbeat',
  'handleReceivedRpc',
  'createOutboundStream',
  'createInboundStream',
  'topics',
  'mcache',
  'streamsOutbound',
  'streamsInbound',
  'seenCache',
  'backoff',
  'start',
  'stop'
] as const

/** Throws if the installed gossipsub lacks one of the members. */
export function withInternals(pubsub: GossipSub): GossipSub & GossipInternals {
  internalsOf<GossipInternals>('@libp2p/gossipsub', pubsub, NAMES)
  return pubsub as GossipSub & GossipInternals
}

interface Clearable {
  clear(): void
}

export function gossipsubOptions(limits: NetworkLimits, topics: string[]): Parameters<typeof gossipsub>[0] {
  return {
    // There is no mesh: a message goes straight to every subscriber.
    D: 0,
    Dlo: 0,
    Dhi: 0,
    Dout: 0,
    Dscore: 0,
    globalSignaturePolicy: StrictNoSign,
    fallbackToFloodsub: false,
    tagMeshPeers: false,
    allowedTopics: topics,
    maxInboundStreams: 2 * READERS_MAX,
    maxOutboundBufferSize: limits.maxGossipBacklogBytes,
    mcacheLength: 3,
    mcacheGossip: 2,
    msgIdToStrFn: toHex,
    // Peers are scored by scores.ts alone; gossipsub would score down whoever shares an address with ten others.
    scoreParams: { IPColocationFactorWeight: 0, behaviourPenaltyWeight: 0 }
  }
}
