/**
 * The inbound path of gossip between gossip-reader.ts and the node. `take` checks a message's form and passes it to
 * gossipsub, which drops duplicates and calls `validate` for each new one. `validate` runs the topic's handler,
 * penalises the sender of a rejected message, and forwards an accepted one to peers that its sender cannot reach.
 *
 * This file also computes what each message has cost in CPU time, and holds the budgets that pay for it: one for each
 * validator, and one shared by all other peers.
 */

import { type Message, TopicValidatorResult } from '@libp2p/gossipsub'
import type { PeerId } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { PeerTimes } from '../../base/util/rates/peer-rates.ts'
import { TimeShare } from '../../base/util/rates/time-share.ts'
import { startWorkTimer } from '../../base/util/rates/work-timer.ts'
import type { Context } from '../context.ts'
import type { Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import type { GossipHandler, GossipValidation, Topic } from '../types.ts'
import { chooseForwards, type Reach } from './forwarding.ts'
import type { FramePart } from './gossip-frame.ts'
import { checkMessage, HEADER_BYTES, messageIdOf, TOPICS } from './gossip-message.ts'
import { UnreadBudget } from './unread.ts'

/** The approximate cost of a frame's part without its handler, on a modest machine. */
const PART_MS = 0.05
const BYTE_MS = 5e-6
/**
 * gossipsub is told of accepted messages up to this much later. In a busy network most are obsolete by then, and are
 * never announced to peers.
 */
const OFFER_DELAY_MS = 250

export interface IntakeParts extends Context {
  peers: Peers
  topics: Record<Topic, string>
  /** Hands gossipsub an encoded RPC, and resolves when it has been handled. */
  receive(from: PeerId, rpc: Uint8Array): Promise<void>
  sendTo(peers: readonly PublicKey[], topic: Topic, data: Uint8Array): void
}

function reachOf({ publicKey, status }: Peer): Reach {
  return { publicKey, unreached: status.unreached }
}

function costOf(bytes: Uint8Array): number {
  return PART_MS + bytes.byteLength * BYTE_MS
}

/** Passes inbound gossip to gossipsub, and from there to the topics' handlers. */
export class Intake {
  readonly #parts: IntakeParts
  readonly #handlers = new Map<Topic, GossipHandler>()
  readonly #members: PeerTimes
  readonly #outsiders: TimeShare
  /** What `validate` adds to the cost of the message that `take` is waiting for. */
  readonly #handlerMs = new Map<PublicKey, number>()
  /** The pending validation results. Resolving one lets gossipsub announce that message to peers. */
  readonly #offers: Record<Topic, ((result: TopicValidatorResult) => void)[]> = { consensus: [], npl: [] }
  #offerTimer: NodeJS.Timeout | null = null
  readonly unread: UnreadBudget
  /** True while a connected peer says that it cannot reach another connected peer. */
  hasCuts = false

  constructor(parts: IntakeParts) {
    this.#parts = parts
    const { limits, peers } = parts
    const share = { most: limits.gossipShare, least: limits.gossipShareLeast }
    this.#members = new PeerTimes(share, limits.gossipBurstMs, limits.maxKnownPeers)
    this.#outsiders = new TimeShare(limits.outsiderGossipShare, limits.outsiderGossipBurstMs)
    this.unread = new UnreadBudget(limits.maxUnreadGossipBytes)
    for (const name of ['connect', 'status', 'disconnect'] as const) {
      peers.events.on(name, () => {
        this.hasCuts = peers.all().some(({ status }) => status.unreached.some((key) => peers.get(key)))
      })
    }
  }

  /** Each topic has one handler, whose result decides whether the sender is penalised. */
  on(topic: Topic, handler: GossipHandler): () => void {
    if (this.#handlers.has(topic)) throw new Error(`the topic ${topic} already has a handler`)
    this.#handlers.set(topic, handler)
    return () => void (this.#handlers.get(topic) === handler && this.#handlers.delete(topic))
  }

  timeOf(peer: PublicKey): TimeShare {
    return this.#parts.members.isValidator(peer) ? this.#members.of(peer) : this.#outsiders
  }

  /** Keeps gossipsub from announcing the messages that have just come on the topic. */
  withdraw(topic: Topic): void {
    this.#offers[topic] = []
  }

  /**
   * Processes a part of a frame and returns its cost in ms. For a message, elapsed time would overcharge the sender: it
   * includes this node's own work, such as closing the ledger that the message completes.
   */
  async take(from: PublicKey, part: FramePart): Promise<number> {
    const { peers, limits, topics, events, receive } = this.#parts
    // An earlier part of the frame may have got the peer banned.
    const peerId = peers.get(from)?.primary.connection.remotePeer
    if (peerId === undefined) return 0
    const baseMs = costOf(part.rpc)
    if (part.kind === 'tip') events.emit('peer:tip', { publicKey: from, tip: part.tip })
    if (part.kind === 'tip' || part.kind === 'unknown') return baseMs
    if (part.kind !== 'message') {
      const workMs = startWorkTimer()
      await receive(peerId, part.rpc)
      return baseMs + workMs()
    }
    const problem = checkMessage(part.message, topics, limits.maxGossipBytes)
    if (problem === null) await receive(peerId, part.rpc)
    else peers.report(from, problem.rule, problem.detail)
    const handlerMs = this.#handlerMs.get(from) ?? 0
    this.#handlerMs.delete(from)
    return Math.max(0, baseMs + handlerMs)
  }

  /**
   * The validator of both topics, which gossipsub calls once for each new message.
   *
   * An ignored or withdrawn message gets no result. gossipsub has noted its id already, and would keep a record of the
   * result for two minutes, which triples the memory for each vote. The unresolved promise is collected as garbage.
   */
  validate(from: PublicKey, { topic: name, data }: Message): TopicValidatorResult | Promise<TopicValidatorResult> {
    const topic = name === this.#parts.topics.npl ? 'npl' : 'consensus'
    const workMs = startWorkTimer()
    const validation = this.#handle(from, topic, data)
    const costMs = validation === 'uncharged' ? -costOf(data) : workMs()
    this.#handlerMs.set(from, (this.#handlerMs.get(from) ?? 0) + costMs)
    if (validation === 'ignore') return new Promise(() => {})
    if (validation === 'reject') {
      this.#parts.peers.report(from, 'rejected-message', `on ${topic}`)
      return TopicValidatorResult.Reject
    }
    if (this.hasCuts) this.#forward(from, topic, data)
    return this.#acceptUnlessWithdrawn(topic)
  }

  #handle(from: PublicKey, topic: Topic, data: Uint8Array): GossipValidation {
    try {
      return this.#handlers.get(topic)?.(data.subarray(HEADER_BYTES), from) ?? 'ignore'
    } catch (error) {
      this.#parts.log.error({ err: error, topic }, 'a gossip handler failed')
      return 'ignore'
    }
  }

  /** gossipsub announces each accepted message by IHAVE for two seconds, which for a vote is long after its ledger. */
  #acceptUnlessWithdrawn(topic: Topic): Promise<TopicValidatorResult> {
    this.#offerTimer ??= setTimeout(() => this.#offerAll(), OFFER_DELAY_MS).unref()
    return new Promise((resolve) => this.#offers[topic].push(resolve))
  }

  #offerAll(): void {
    this.#offerTimer = null
    for (const topic of TOPICS) for (const offer of this.#offers[topic].splice(0)) offer(TopicValidatorResult.Accept)
  }

  /** Sends a message on to the peers that its sender cannot reach. IHAVE would take a second for each step. */
  #forward(from: PublicKey, topic: Topic, data: Uint8Array): void {
    const { self, peers, members, sendTo } = this.#parts
    const sender = peers.get(from)
    if (sender === undefined) return
    const reaches = peers.all().map(reachOf)
    sendTo(chooseForwards(self, reachOf(sender), reaches, members.validators(), messageIdOf(data)), topic, data)
  }
}
