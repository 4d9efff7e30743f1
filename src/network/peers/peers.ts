/**
 * The peer table, which is the network layer's record of who is connected. It tracks every connection as a `Link`, and
 * makes its node a `Peer` once the hello handshake has succeeded. The other components follow its events.
 *
 * A peer can have several links for a while: after simultaneous dials, after a restart that left a dead connection, or
 * when a direct connection replaces a relayed one. Exactly one is the primary link, which new gossip and requests use.
 * The peer is removed when its last link closes, or when this node disconnects it.
 */

import type { Connection } from '@libp2p/interface'
import type { PublicKey } from '../../base/model/index.ts'
import { activeNow, setActiveTimeout } from '../../base/util/active-clock.ts'
import type { Emitter } from '../../base/util/collections/index.ts'
import { toPeerId } from '../addresses/peer-id.ts'
import type { Context } from '../context.ts'
import { createEmitter } from '../context.ts'
import { localAddressOf } from '../patches/socket.ts'
import type { PeerScores, ScoreRule } from '../scores.ts'
import type { HelloInfo, PeerStatus } from '../types.ts'
import { silenceOf } from './delay.ts'
import { sayGoodbye } from './goodbye.ts'
import { Link, type Peer, statusOf } from './link.ts'
import { PeerNotes } from './peer-notes.ts'

export interface PeersParts extends Context {
  scores: PeerScores
}

/** Events for the network layer's own components, which receive them before the rest of the node. */
interface PeerEvents {
  connect: Peer
  disconnect: Peer
  status: Peer
  /** One of the peer's connections has closed, and another remains. */
  rebind: Peer
  /** The primary connection is direct now. The relayed one is still open. */
  upgrade: { peer: Peer; relayed: Link }
  ban: { publicKey: PublicKey; reason: string; durationMs: number }
}

/** Two connections that begin within this time count as simultaneous dials. */
const SIMULTANEOUS_MS = 3000
/** Streams of one connection that may come before its hello is complete: each can hold a window of unread bytes. */
const MAX_EARLY_STREAMS = 8

export class Peers {
  readonly #parts: PeersParts
  readonly #links = new Map<string, Link>()
  readonly #peers = new Map<PublicKey, Peer>()
  readonly notes: PeerNotes
  readonly events: Emitter<PeerEvents>

  constructor(parts: PeersParts) {
    this.#parts = parts
    this.notes = new PeerNotes(parts.limits.maxKnownPeers)
    this.events = createEmitter(parts.log)
    parts.tasks.onStop(() => {
      for (const link of this.#links.values()) {
        link.cancelTimer()
        link.settle(null)
      }
    })
  }

  get(peer: PublicKey): Peer | undefined {
    return this.#peers.get(peer)
  }

  all(): Peer[] {
    return [...this.#peers.values()]
  }

  /** A further connection must evict another, unless its peer is trusted. */
  isFull(): boolean {
    return this.#links.size >= this.#parts.limits.maxConnections
  }

  keys(): PublicKey[] {
    return [...this.#peers.keys()]
  }

  /** Every connection, including those that have not passed hello. */
  links(): Link[] {
    return [...this.#links.values()]
  }

  linkOf(connection: Connection): Link | undefined {
    return this.#links.get(connection.id)
  }

  connectionOf(peer: PublicKey): Connection | null {
    return this.#peers.get(peer)?.primary.connection ?? null
  }

  countObservers(): number {
    const unl = new Set(this.#parts.members.validators())
    return this.keys().filter((key) => !unl.has(key)).length
  }

  /** Whether enough slots are free to dial peers that are not trusted. */
  wantsOthers(): boolean {
    return this.countObservers() < this.#parts.limits.maxObservers / 2 && !this.isFull()
  }

  /** Whether the node with this peer id is connected directly, and so could relay. */
  isRelayAt(peerId: string): boolean {
    return this.all().some(({ publicKey, primary }) => {
      return !primary.relayed && toPeerId(publicKey).toString() === peerId
    })
  }

  /** The peer that this node dialled at the address. Addresses that peers claim do not count, as they may be false. */
  findByAddress(transport: string): PublicKey | null {
    const isThere = ({ connection: { direction, remoteAddr } }: Link): boolean =>
      direction === 'outbound' && remoteAddr.toString().replace(/\/p2p\/[^/]+$/, '') === transport
    return this.all().find(({ links }) => links.some(isThere))?.publicKey ?? null
  }

  isResponsive(peer: PublicKey): boolean {
    return this.#peers.has(peer) && !this.isStale(peer)
  }

  setStatus(peer: Peer, status: PeerStatus): void {
    peer.status = status
    this.events.emit('status', peer)
    this.#parts.events.emit('peer:status', { publicKey: peer.publicKey, status })
  }

  count(publicKey: PublicKey, direction: 'in' | 'out', bytes: number): void {
    this.notes.count(publicKey, direction, bytes)
    const peer = direction === 'in' ? this.#peers.get(publicKey) : undefined
    if (peer !== undefined) peer.lastHeardMs = activeNow()
  }

  /** Notes a sign of life on a peer's primary connection, which may have no socket whose bytes could be counted. */
  hearOn(connection: Connection): void {
    const link = this.#links.get(connection.id)
    const peer = link && this.#peers.get(link.publicKey)
    if (peer !== undefined && peer.primary === link) peer.lastHeardMs = activeNow()
  }

  /** Whether a connected peer has been silent for so long that its connection may be dead. */
  isStale(publicKey: PublicKey): boolean {
    const peer = this.#peers.get(publicKey)
    return peer !== undefined && silenceOf(peer) > this.#parts.limits.doubtPeerAfterMs
  }

  /** Closes the connections whose local address this machine has lost. They cannot carry data any more. */
  abortFrom(isGone: (localAddress: string) => boolean): void {
    for (const link of this.links()) {
      const local = link.relayed ? null : localAddressOf(link.connection)
      if (local === null || !isGone(local)) continue
      this.#parts.log.info(
        { peer: link.publicKey, local },
        'this machine has lost the address of a connection, which is closed'
      )
      this.notes.remember(link.publicKey, 'the address of this machine has changed')
      this.cut(link, new Error('the address of this machine has changed'))
    }
  }

  /** True if the connection has passed hello, and is still in use. */
  isAdmitted(connection: Connection): boolean {
    const link = this.#links.get(connection.id)
    return link !== undefined && link.verifiedMs !== null && !link.isLeaving
  }

  /**
   * Waits for hello and returns the peer's key. Returns null if the connection is refused or closed, or if more streams
   * wait than an honest peer opens.
   */
  async admit(connection: Connection): Promise<PublicKey | null> {
    const link = this.#links.get(connection.id)
    if (link !== undefined && link.verifiedMs === null && ++link.earlyStreams > MAX_EARLY_STREAMS) return null
    const peer = (await link?.admitted) ?? null
    return link === undefined || link.isLeaving ? null : peer
  }

  /** Registers a new connection, which is aborted unless it passes hello in time. */
  open(connection: Connection, publicKey: PublicKey): Link {
    const link = new Link(connection, publicKey)
    link.cancelTimer = setActiveTimeout(() => {
      this.notes.remember(publicKey, 'the peer did not complete hello in time')
      this.#parts.log.info({ peer: publicKey }, 'a peer did not complete the handshake in time, and is disconnected')
      this.cut(link, new Error('no hello in time'))
    }, this.#parts.limits.helloTimeoutMs)
    this.#links.set(connection.id, link)
    return link
  }

  onClose(connection: Connection): void {
    const link = this.#links.get(connection.id)
    if (link === undefined) return
    this.#links.delete(connection.id)
    link.cancelTimer()
    link.settle(null)
    const peer = this.#peers.get(link.publicKey)
    if (peer === undefined || !peer.links.includes(link)) return
    peer.links = peer.links.filter((each) => each !== link)
    const other = peer.links.find(({ relayed }) => !relayed) ?? peer.links[0]
    if (other === undefined) {
      this.#remove(peer, this.notes.lastError(link.publicKey)?.text ?? 'the connection was closed')
      return
    }
    if (peer.primary === link) peer.primary = other
    this.events.emit('rebind', peer)
  }

  /** Lowers the peer's score, and bans the peer at the threshold. */
  report(publicKey: PublicKey, rule: ScoreRule, detail: string): void {
    const { scores, log } = this.#parts
    const cut = scores.report(publicKey, rule)
    log.debug({ peer: publicKey, rule, detail, score: scores.get(publicKey) }, 'a peer misbehaved')
    if (!cut) return
    const reason = `banned: ${rule} (${detail})`.slice(0, 200)
    log.warn(
      { peer: publicKey, rule, detail },
      'a peer broke the rules too often; it is disconnected and banned for a while'
    )
    this.disconnectBanned(publicKey, reason, this.#parts.limits.banMs)
  }

  disconnectBanned(publicKey: PublicKey, reason: string, durationMs: number): void {
    this.disconnect(publicKey, 'banned', reason)
    this.events.emit('ban', { publicKey, reason, durationMs })
    this.#parts.events.emit('peer:banned', { publicKey, reason })
  }

  /** Sends a goodbye with the reason, and closes all the peer's connections. Nothing more is accepted from them. */
  disconnect(publicKey: PublicKey, code: string, reason: string): void {
    this.notes.remember(publicKey, reason)
    for (const link of this.#links.values()) {
      if (link.publicKey !== publicKey || link.isLeaving) continue
      link.isLeaving = true
      this.#parts.tasks.run(sayGoodbye(link.connection, code, reason))
    }
    const peer = this.#peers.get(publicKey)
    if (peer === undefined) return
    peer.links = []
    this.#remove(peer, reason)
  }

  /** Aborts the link without waiting for libp2p's close event, so that `admit` returns immediately. */
  cut(link: Link, reason: Error): void {
    link.connection.abort(reason)
    this.onClose(link.connection)
  }

  #remove(peer: Peer, reason: string): void {
    const { publicKey } = peer
    const { events, tasks, log } = this.#parts
    this.#peers.delete(publicKey)
    if (!tasks.signal.aborted) log.info({ peer: publicKey, reason }, 'a peer is gone')
    this.events.emit('disconnect', peer)
    events.emit('peer:disconnect', { publicKey, reason })
  }

  /** Both sides have accepted hello on the link. Returns the peer if it was not connected before. */
  accept(link: Link, hello: HelloInfo): Peer | null {
    if (this.#parts.tasks.signal.aborted || link.connection.status !== 'open') return null
    if (link.isLeaving || !this.#links.has(link.connection.id)) return null
    const { publicKey, connection } = link
    link.cancelTimer()
    link.verifiedMs = activeNow()
    link.observed = hello.observed
    const known = this.#peers.get(link.publicKey)
    const status = statusOf(hello)
    if (known !== undefined) {
      this.#addLink(known, link, hello)
      const { unreached, relays } = known.status
      known.status = { ...status, unreached, ...(relays && { relays }) }
      link.settle(publicKey)
      return null
    }
    const peer: Peer = {
      publicKey,
      hello,
      status,
      primary: link,
      links: [link],
      connectedSinceMs: Date.now(),
      latencyMs: null,
      clockOffsetMs: link.clockOffsetMs,
      lastHeardMs: link.verifiedMs,
      ready: false
    }
    this.#peers.set(link.publicKey, peer)
    this.notes.forgetError(link.publicKey)
    const address = connection.remoteAddr.toString()
    this.#parts.log.info({ peer: publicKey, address, role: hello.role }, 'a peer is connected')
    this.events.emit('connect', peer)
    this.#parts.events.emit('peer:connect', { publicKey, role: hello.role, address })
    this.#parts.events.emit('peer:status', { publicKey, status })
    link.settle(publicKey)
    return peer
  }

  /**
   * Handles a second connection to a peer. The old ones are dead if the peer has restarted, or if either side finds
   * them stale. A direct connection replaces a relayed one. Otherwise both sides dialled simultaneously, and only the
   * node with the lower key closes one, because both connections might be closed if each side chose.
   */
  #addLink(peer: Peer, link: Link, hello: HelloInfo): void {
    const restarted = peer.hello.instance !== hello.instance
    const alone = hello.alone || link.saidAlone
    const old = peer.links.filter(
      (each) => restarted || (alone && link.openedMs - (each.verifiedMs ?? 0) > SIMULTANEOUS_MS)
    )
    peer.hello = hello
    peer.links.push(link)
    if (old.length > 0) {
      peer.ready = false
      if (old.includes(peer.primary)) peer.primary = link
      peer.lastHeardMs = activeNow()
      for (const each of old) this.cut(each, new Error('replaced by a newer connection'))
      return
    }
    if (peer.primary.relayed && !link.relayed) {
      const relayed = peer.primary
      peer.primary = link
      this.events.emit('upgrade', { peer, relayed })
      this.#parts.events.emit('peer:direct', {
        publicKey: peer.publicKey,
        address: link.connection.remoteAddr.toString()
      })
    } else if (this.#parts.self < peer.publicKey) {
      link.connection.close().catch(() => link.connection.abort(new Error('a second connection')))
    } else if (!this.#parts.members.isTrusted(peer.publicKey)) {
      // The peer should close one of the two. A hostile peer would keep both to occupy slots.
      link.cancelTimer = setActiveTimeout(() => {
        if (peer.primary !== link) this.cut(link, new Error('a second connection'))
      }, this.#parts.limits.helloTimeoutMs)
    }
  }
}
