/**
 * The facade through which the rest of the node uses the network layer: gossip, requests, information about peers, and
 * the operator's controls. Peers are named by their public keys, and count as connected only after the hello handshake
 * (peers/hello.ts). Most methods delegate to a component that assemble.ts has built.
 */

import { multiaddr } from '@multiformats/multiaddr'
import type { PublicKey } from '../base/model/index.ts'
import { startActiveClock } from '../base/util/active-clock.ts'
import { messageOf } from '../base/util/thrown.ts'
import { needsRelay, parseAddress, withoutCircuit } from './addresses/addresses.ts'
import { toPeerId, toPublicKey } from './addresses/peer-id.ts'
import { assemble, type Parts } from './assemble.ts'
import { checkPorts } from './create-node.ts'
import { NetworkError } from './errors.ts'
import type { NetworkLimits } from './limits.ts'
import { startMaintenance } from './maintenance.ts'
import { hardenListeners } from './patches/listeners.ts'
import { describePeer } from './peer-rows.ts'
import type { Knock } from './peers/knocks.ts'
import { NO_LONGER_ADMITTED, REMOVED } from './peers/restriction.ts'
import { type SavedPeers, savePeers } from './peers/saved-peers.ts'
import type { RequestOptions } from './requests/client.ts'
import type { HandlerOptions, RequestHandler } from './requests/server.ts'
import type { ScoreRule } from './scores.ts'
import type {
  GossipHandler,
  NetworkEvents,
  NetworkOptions,
  PeerInfo,
  PeerStatus,
  PublishOptions,
  ReachabilityInfo,
  RelayUse,
  Topic
} from './types.ts'

const DEFAULT_BAN_MS = 24 * 3600 * 1000
const MAX_REASON = 200
const OTHER_LINK_MS = 2000

/** Opens a network and starts it. */
export async function createNetwork(options: NetworkOptions): Promise<Network> {
  const network = await openNetwork(options)
  await network.start()
  return network
}

/**
 * Builds a network that does not listen or dial yet. Handlers registered before `start` miss no peer.
 *
 * @throws NetworkError 'port-in-use', 'listen-failed', 'bad-key', 'bad-address' or 'store-failed'; nothing stays open then
 */
export async function openNetwork(options: NetworkOptions): Promise<Network> {
  await checkPorts(options.listen)
  return new Network(await assemble(options).catch((error: unknown) => failStart(error, options)))
}

/** Throws the NetworkError that explains a failed start best. */
async function failStart(cause: unknown, { listen }: NetworkOptions): Promise<never> {
  if (cause instanceof NetworkError) throw cause
  await checkPorts(listen)
  throw new NetworkError('listen-failed', `the network could not start: ${messageOf(cause)}`, { cause })
}

/** The node's interface to its peers. */
export class Network {
  readonly publicKey: PublicKey
  readonly peerId: string
  readonly limits: NetworkLimits
  readonly #parts: Parts
  #starting: Promise<void> | null = null
  #stopped: Promise<void> | null = null
  #stopClock: (() => void) | null = null

  constructor(parts: Parts) {
    this.#parts = parts
    this.publicKey = parts.self
    this.peerId = toPeerId(parts.self).toString()
    this.limits = parts.limits
  }

  /** Listens and dials. If that fails, the network is stopped and a NetworkError says why. */
  async start(): Promise<void> {
    const { options, log, tasks, endpoint, sockets } = this.#parts
    try {
      tasks.throwIfStopped()
      this.#starting = Promise.resolve(endpoint.node.start())
      await this.#starting
      tasks.throwIfStopped()
      hardenListeners(endpoint.node, this.limits, sockets)
    } catch (error) {
      await this.stop()
      await failStart(error, options)
    }
    this.#stopClock = startActiveClock()
    startMaintenance(this.#parts)
    log.info({ addresses: this.addresses(), peerId: this.peerId }, 'the peer port is open')
  }

  /** Guards the files of the peer store. */
  get files(): Parts['files'] {
    return this.#parts.files
  }

  /** What a backup keeps of the peer store. */
  savePeers(): Promise<SavedPeers> {
    return savePeers(this.#parts.store, this.#parts.members.validators())
  }

  /** Closes every connection and the peer store, and waits for background tasks. It is idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop()
    return this.#stopped
  }

  async #stop(): Promise<void> {
    const { tasks, portMapper, sockets, endpoint, book, bans, store, events } = this.#parts
    await Promise.all([tasks.stop(), portMapper.stop()])
    sockets.close()
    this.#stopClock?.()
    // libp2p ignores a stop while it starts.
    await this.#starting?.catch(() => {})
    await endpoint.node.stop()
    await book.close()
    await bans.close()
    await this.files.close()
    await store.close().catch(() => {})
    events.clear()
  }

  /** Returns a function that removes the listener. */
  on<K extends keyof NetworkEvents>(name: K, listener: (event: NetworkEvents[K]) => void): () => void {
    return this.#parts.events.on(name, listener)
  }

  /**
   * Sends to the current `subscribers`; other peers miss the message. Equal content is delivered once in two minutes,
   * unless `resend` is set. Throws NetworkError 'too-large' or 'not-started'.
   */
  async publish(topic: Topic, content: Uint8Array, options: PublishOptions = {}): Promise<void> {
    this.#parts.tasks.throwIfStopped()
    await this.#parts.gossip.publish(topic, content, options)
  }

  /** Sends a published message to a subscriber that came too late for it. */
  repeatTo(peer: PublicKey, topic: Topic, content: Uint8Array): void {
    this.#parts.gossip.repeatTo(peer, topic, content)
  }

  /**
   * Sets the topic's only handler, and returns a function that removes it. The result 'reject' penalises the sender.
   */
  onGossip(topic: Topic, handler: GossipHandler): () => void {
    return this.#parts.gossip.intake.on(topic, handler)
  }

  /** True if two connected peers cannot reach each other (a "cut"). This node then forwards gossip between them. */
  get hasCuts(): boolean {
    return this.#parts.gossip.intake.hasCuts
  }

  /** Peers that a message published now is sent to. */
  subscribers(topic: Topic): PublicKey[] {
    return this.#parts.gossip.subscribers(topic)
  }

  /** Serves `/hp/<network id>/<name>/<version>` to peers that have passed hello. */
  handle(
    name: string,
    version: number,
    options: HandlerOptions,
    handler: RequestHandler
  ): Promise<() => Promise<void>> {
    return this.#parts.server.handle(name, version, options, handler)
  }

  /** Throws RequestError. */
  request(peer: PublicKey, name: string, body: Uint8Array, options?: RequestOptions): Promise<Uint8Array> {
    return this.#parts.client.request(peer, name, body, options)
  }

  /** Streams the messages of the answer with backpressure. Throws RequestError. */
  requestStream(
    peer: PublicKey,
    name: string,
    body: Uint8Array,
    options?: RequestOptions
  ): AsyncGenerator<Uint8Array, void, undefined> {
    return this.#parts.client.requestStream(peer, name, body, options)
  }

  /** The bytes of gossip and requests since the start. */
  traffic(): Readonly<{ in: number; out: number }> {
    return this.#parts.peers.notes.total
  }

  /** The keys that two nodes are known to use concurrently, possibly including this node's key. */
  duplicateKeys(): PublicKey[] {
    return this.#parts.greeter.duplicateKeys.list()
  }

  /** Requests the peer's current status, including its last ledger. Throws RequestError. */
  status(peer: PublicKey): Promise<PeerStatus> {
    return this.#parts.statusExchange.askStatus(peer)
  }

  /** Announces this node's current status to its peers, at most once in `statusIntervalMs`. */
  updateSelf(): void {
    this.#parts.statusExchange.announceStatus()
  }

  /**
   * Marks the messages just received on the topic as obsolete, so that they are not offered to peers that missed them.
   */
  withdraw(topic: Topic): void {
    this.#parts.gossip.intake.withdraw(topic)
  }

  /** Penalises a peer for a protocol violation. scores.ts lists the penalties. */
  report(peer: PublicKey, rule: ScoreRule, detail: string): void {
    this.#parts.peers.report(peer, rule, detail)
  }

  /** Full multiaddrs at which others can dial this node. */
  addresses(): string[] {
    return this.#parts.selfInfo.addresses()
  }

  connected(): PublicKey[] {
    return this.#parts.peers.keys()
  }

  /**
   * Describes the connected peers, all trusted peers, and the peers that were refused or are banned. A removed
   * validator is not missing, even if hp.cfg still has its address.
   */
  peers(): PeerInfo[] {
    const bans = this.#parts.scores.bans().map(({ publicKey }) => publicKey)
    const { members, peers, options } = this.#parts
    const awaited = [...members.trusted(), ...peers.notes.refused()].filter((key) => !options.node.wasRemoved?.(key))
    const keys = new Set([...peers.keys(), ...awaited, ...bans])
    keys.delete(this.publicKey)
    return [...keys].sort().map((key) => this.peer(key))
  }

  peer(key: PublicKey): PeerInfo {
    return describePeer(key, this.#parts)
  }

  /** The strangers that have knocked at this closed node, and still wait. */
  waiting(): Knock[] {
    const { knocks, admission, scores } = this.#parts
    return knocks.list().filter(({ publicKey }) => admission.isRestricted(publicKey) && !scores.isBanned(publicKey))
  }

  /** Unlike `waiting`, this includes a node that has been admitted since. */
  hasKnocked(peer: PublicKey): boolean {
    return this.#parts.knocks.list().some(({ publicKey }) => publicKey === peer)
  }

  /** The relays of this node's links to validators, and the spare ones, as it reports them to its peers. */
  relayUses(): RelayUse[] {
    return this.#parts.relayReport.current ?? []
  }

  /** The time since this validator's link ended. By default, that since any validator's did, or since the start. */
  sinceLossMs(validator?: PublicKey): number {
    return this.#parts.losses.ageMs(validator)
  }

  /** Whether others can dial this node, and how it is reached otherwise. */
  reachability(): ReachabilityInfo {
    return this.#parts.selfInfo.reachability()
  }

  /**
   * Dials an address now and remembers it as if configured. Throws NetworkError 'bad-address', 'refused', or
   * 'unreachable' with what went wrong.
   */
  async connect(address: string): Promise<PublicKey> {
    this.#parts.tasks.throwIfStopped()
    const parsed = parseAddress(address)
    const target = parsed.peerId === null ? parsed.transport : `${parsed.transport}/p2p/${parsed.peerId}`
    this.#parts.dialGate.noteConfigured(target)
    let key: PublicKey | null
    try {
      // libp2p would take any connection to the relay, whatever address is given for it.
      if (needsRelay(target)) await this.#dial(withoutCircuit(target))
      key = await this.#dial(target)
    } catch (error) {
      const { message } = error as Error
      const isShutOut = message.includes('gater.denyOutboundEncryptedConnection')
      const words = `cannot connect to ${address}: ${isShutOut ? 'this node has banned that peer, or does not admit it' : message}`
      throw new NetworkError('unreachable', words, { cause: error })
    }
    if (key === null) throw new NetworkError('refused', `${address} did not accept this node`)
    this.#parts.dialer.addConfigured({ ...parsed, peerId: toPeerId(key).toString() })
    return key
  }

  /** A connection to the same peer at another address says nothing about this one, so the dial is forced. */
  async #dial(target: string): Promise<PublicKey | null> {
    const { endpoint, tasks, peers } = this.#parts
    const { transport, peerId } = parseAddress(target)
    const there = peers.findByAddress(transport)
    if (there !== null && peers.isResponsive(there) && toPeerId(there).toString() === peerId) return there
    const connection = await endpoint.dial(multiaddr(target), tasks.signal, { force: true, isUrgent: true })
    const key = await peers.admit(connection)
    return key ?? (await this.#otherLinkTo(toPublicKey(connection.remotePeer)))
  }

  /** After simultaneous dials one connection is closed. Returns the key if the other connection passes hello in time. */
  async #otherLinkTo(key: PublicKey | null): Promise<PublicKey | null> {
    if (key === null || this.#parts.peers.get(key) !== undefined) return key
    return await new Promise((resolve) => {
      const end = (found: PublicKey | null): void => {
        clearTimeout(timer)
        stopListening()
        resolve(found)
      }
      const timer = setTimeout(end, OTHER_LINK_MS, null)
      const stopListening = this.on('peer:connect', ({ publicKey }) => {
        if (publicKey === key) end(key)
      })
    })
  }

  /** Closes the peer's connections and does not dial it for a while. */
  disconnect(peer: PublicKey, reason = 'disconnected by the operator'): void {
    this.#parts.dialer.postpone(peer, this.limits.mismatchRedialMs, reason)
    this.#parts.peers.disconnect(peer, 'disconnected', reason)
  }

  /** Disconnects the peer and refuses it from now on, also after a restart. Throws NetworkError 'bad-key'. */
  ban(peer: PublicKey, reason = 'banned by the operator', durationMs = DEFAULT_BAN_MS): void {
    toPeerId(peer)
    if (!(durationMs > 0)) throw new RangeError('a ban must last longer than 0 ms')
    const words = reason.slice(0, MAX_REASON)
    this.#parts.scores.ban(peer, durationMs, words)
    this.#parts.bans.add(peer, durationMs, words)
    this.#parts.peers.disconnectBanned(peer, words, durationMs)
  }

  /** Cuts the connections of all but validators and configured peers, and accepts no new ones for this long. */
  shutOutUntrusted(ms: number): void {
    const { members, peers, sockets } = this.#parts
    members.shutOutOthers(ms)
    sockets.dropStrangers()
    for (const link of peers.links()) {
      if (members.isShutOut(link.publicKey)) peers.cut(link, new Error('only trusted peers are served for a while'))
    }
  }

  /** Lifts a ban and dials the peer. Returns false if it was not banned. */
  unban(peer: PublicKey): boolean {
    const wasBanned = this.#parts.scores.unban(peer)
    this.#parts.bans.remove(peer)
    if (wasBanned) this.#parts.dialer.resetBackoff(peer)
    return wasBanned
  }

  /** Returns the round trip in ms. Throws NetworkError 'not-connected' and 'unreachable'. */
  async ping(peer: PublicKey): Promise<number> {
    const found = this.#parts.peers.get(peer)
    if (found === undefined) throw new NetworkError('not-connected', `peer ${peer.slice(0, 16)} is not connected`)
    try {
      return await this.#parts.liveness.ping(found)
    } catch (error) {
      const words = `peer ${peer.slice(0, 16)} does not answer: ${(error as Error).message}`
      throw new NetworkError('unreachable', words, { cause: error })
    }
  }

  /** Disconnects the peers that `oldestWire` no longer accepts, and tells them to update. */
  dropOutdated(): void {
    this.#parts.greeter.dropOutdated()
  }

  /** Dials the new validators. With `restrict`, disconnects the peers that are no longer allowed. */
  setMembers(unl: readonly PublicKey[]): void {
    this.#parts.members.setValidators(unl)
    this.reviewGuests(unl)
    this.updateSelf()
  }

  /** Disconnects the peers that `restrict` no longer allows, and dials those that it may have refused so far. */
  reviewGuests(welcome: readonly PublicKey[]): void {
    const { peers, admission, options, dialer } = this.#parts
    for (const { publicKey } of peers.all()) {
      if (!admission.isRestricted(publicKey)) continue
      dialer.postpone(publicKey, this.limits.mismatchRedialMs, NO_LONGER_ADMITTED)
      // An older release redials at once after this code, and learns of its removal from the refusal.
      if (options.node.wasRemoved?.(publicKey) === true) peers.disconnect(publicKey, REMOVED.code, REMOVED.reason)
      else peers.disconnect(publicKey, 'disconnected', NO_LONGER_ADMITTED)
    }
    for (const key of welcome) if (!this.#parts.scores.isBanned(key)) this.#parts.dialer.resetBackoff(key)
  }
}
