import type { PeerId } from '@libp2p/interface'
import { PeerTimes } from '../../base/rates/peer-rates.js'
import { TimeShare } from '../../base/rates/time-share.js'
import type { PublicKey } from '../../model/index.js'
import type { Context } from '../context.js'
import type { Peer } from '../peers/link.js'
import type { Peers } from '../peers/peers.js'
import type { GossipHandler, Topic } from '../types.js'
import { chooseForwards, type Reach } from './forwarding.js'
import { encodeMessageFrame } from './gossip-frame.js'
import { findProblem, HEADER_BYTES, TOPIC_TAGS } from './gossip-message.js'
import type { GossipRouter } from './gossip-router.js'
import type { GossipMessage, MessageId, Rpc } from './gossipsub.js'
import { UnreadBudget } from './unread.js'

/** The approximate cost of a message without its handler, on a modest machine. */
const MESSAGE_MS = 0.05
const BYTE_MS = 5e-6

export interface IntakeParts extends Context {
  peers: Peers
  router: GossipRouter
  topics: Record<Topic, string>
}

function peerIdOf(peer: Peer): PeerId {
  return peer.primary.connection.remotePeer
}

function reachOf({ publicKey, status }: Peer): Reach {
  return { publicKey, unreached: status.unreached }
}

/** Checks inbound gossip, hands it to the topics' handlers and forwards it. It also keeps the senders' budgets. */
export class Intake {
  readonly #parts: IntakeParts
  readonly #topicNames: string[]
  readonly #handlers = new Map<Topic, GossipHandler>()
  readonly #members: PeerTimes
  readonly #outsiders: TimeShare
  readonly unread: UnreadBudget
  /** True while a connected peer says that it cannot reach another connected peer. */
  hasCuts = false

  constructor(parts: IntakeParts) {
    this.#parts = parts
    this.#topicNames = Object.values(parts.topics)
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

  /** Each topic has one handler, whose verdict decides whether the sender is penalised. */
  on(topic: Topic, handler: GossipHandler): () => void {
    if (this.#handlers.has(topic)) throw new Error(`the topic ${topic} has a handler already`)
    this.#handlers.set(topic, handler)
    return () => void (this.#handlers.get(topic) === handler && this.#handlers.delete(topic))
  }

  timeOf(peer: PublicKey): TimeShare {
    return this.#parts.members.isValidator(peer) ? this.#members.of(peer) : this.#outsiders
  }

  /**
   * Processes a frame and returns its estimated cost in ms. Elapsed time would overcharge the sender: it includes this
   * node's own work, such as closing the ledger that a message completes. Only gossipsub's part of a frame takes a promise.
   */
  take(from: PublicKey, rpc: Rpc, bytes: number): number | Promise<number> {
    const { peers, limits, router, topics, events, log } = this.#parts
    const { messages } = rpc
    const baseMs = bytes * BYTE_MS + messages.length * MESSAGE_MS
    const problem = findProblem(messages, this.#topicNames, limits.maxGossipBytes)
    if (problem !== null) {
      if (peers.get(from) !== undefined) peers.report(from, problem.rule, problem.detail)
      return baseMs
    }
    let costMs = messages.length === 0 ? 0 : baseMs
    for (const message of messages as GossipMessage[]) {
      // An earlier message of the frame may have got the peer banned.
      if (peers.get(from) === undefined) return costMs
      const topic = message.topic === topics.npl ? 'npl' : 'consensus'
      if (message.data[0] !== TOPIC_TAGS[topic]) {
        peers.report(from, 'garbage', 'a gossip message is on the wrong topic')
        continue
      }
      const id = router.markSeen(message.data)
      if (id === null) continue
      try {
        const startMs = performance.now()
        const verdict = this.#handlers.get(topic)?.(message.data.subarray(HEADER_BYTES), from) ?? 'ignore'
        costMs += verdict === 'uncharged' ? -baseMs / messages.length : performance.now() - startMs
        if (verdict === 'reject') peers.report(from, 'rejected-message', `on ${topic}`)
        else if (verdict !== 'ignore') this.#passOn(from, id, message)
      } catch (error) {
        log.error({ err: error, topic }, 'a gossip handler failed')
      }
    }
    if (rpc.tip !== undefined && peers.get(from) !== undefined)
      events.emit('peer:tip', { publicKey: from, tip: rpc.tip })
    if (rpc.subscriptions.length > 0 || rpc.control !== undefined)
      return this.#takeControl(from, rpc).then((controlMs) => costMs + controlMs)
    // A frame without messages must not be free.
    return messages.length === 0 ? baseMs + MESSAGE_MS : costMs
  }

  /** Processes subscriptions and control messages, and returns the elapsed ms. */
  async #takeControl(from: PublicKey, rpc: Rpc): Promise<number> {
    const { peers, router, log } = this.#parts
    const startMs = performance.now()
    const peer = peers.get(from)
    if (peer === undefined) return 0
    await router.receiveControl(peerIdOf(peer), rpc).catch((error: unknown) => {
      log.debug({ err: error, peer: from }, 'gossip could not be handled')
    })
    return performance.now() - startMs
  }

  /** Offers an accepted message by IHAVE, and forwards it to the peers that its sender cannot reach. */
  #passOn(from: PublicKey, id: MessageId, message: GossipMessage): void {
    const { self, peers, members, router } = this.#parts
    router.offer(id, message)
    const sender = this.hasCuts ? peers.get(from) : undefined
    if (sender === undefined) return
    const targets = chooseForwards(
      self,
      reachOf(sender),
      peers.all().map(reachOf),
      members.validators(),
      Buffer.from(id, 'hex')
    )
    if (targets.length === 0) return
    const frame = encodeMessageFrame(message)
    for (const target of targets) {
      const peer = peers.get(target)
      if (peer !== undefined && router.send(peerIdOf(peer).toString(), frame)) {
        peers.count(target, 'out', message.data.byteLength)
      }
    }
  }
}
