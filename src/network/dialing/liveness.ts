/**
 * The failure detector for connections. As a peer stays silent, it is first pinged, then dialled on a second
 * connection, then reported as unreached, and finally disconnected (the thresholds are in ../limits.ts).
 *
 * The list of unreached validators goes to the peers in each status, and they then forward gossip between this node and
 * those validators. Silence is measured with `activeNow`, which stops while this process is stalled, so that an
 * overloaded node does not blame its peers.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { backoffAfter } from '../../base/util/pause.ts'
import type { Context } from '../context.ts'
import { pingByStream, pingConnection } from '../patches/ping.ts'
import { socketOf } from '../patches/socket.ts'
import { queueingOf, silenceOf, slackOf } from '../peers/delay.ts'
import type { Link, Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'
import { Deadline, withDeadline } from '../wire/deadline.ts'
import type { Dialer } from './dialer.ts'

export interface LivenessParts extends Context {
  peers: Peers
  dialer: Dialer
}

/** The pause between replacements of a stale connection. It doubles each time, and resets after `STABLE_MS`. */
const REDIAL_INTERVAL_MS = 10_000
const STABLE_MS = 120_000
/** A missing validator is logged at this interval, after an initial delay. */
const LOG_MISSING_MS = 60_000
const LOG_MISSING_AFTER_MS = 10_000
/** After this time without a further validator, the missing validators count as unreachable. */
const CONNECTING_MS = 1500
/** A large network gets longer, because its handshakes run concurrently and all finish late. */
const CONNECTING_MS_PER_VALIDATOR = 250

/** A sign of life only has to leave. Its stream ends before the next check. */
const SIGN_OF_LIFE_MS = 500

interface Redial {
  sinceMs: number
  /** The earliest time of the next redial, or 0 while the current silence lasts. */
  nextMs: number
  count: number
}

/** Detects dead connections, and tracks the validators that this node cannot reach. */
export class Liveness {
  readonly #parts: LivenessParts
  readonly #pinging = new Map<PublicKey, Promise<number>>()
  #unreached: PublicKey[] = []
  /** The most validators that were connected at the same time. A validator that comes and goes does not raise it. */
  #peak = { count: -1, atMs: Number.NEGATIVE_INFINITY }
  readonly #redials: BoundedMap<PublicKey, Redial>
  /** When each missing validator is logged next. */
  readonly #logMs = new Map<PublicKey, number>()
  /** What each link's socket had read at the last check. */
  readonly #read = new WeakMap<Link, { bytes: number | undefined; atMs: number }>()

  constructor(parts: LivenessParts) {
    this.#parts = parts
    this.#redials = new BoundedMap(parts.limits.maxKnownPeers)
    parts.peers.events.on('connect', (peer) => {
      parts.tasks.run(this.ping(peer))
      const count = parts.peers.keys().filter((key) => parts.members.isValidator(key)).length
      if (count > this.#peak.count) this.#peak = { count, atMs: activeNow() }
    })
  }

  /** True while this node keeps reaching more validators than ever before, as it does after its start. */
  get isConnecting(): boolean {
    const scaledMs = CONNECTING_MS_PER_VALIDATOR * this.#parts.members.validators().length
    return activeNow() - this.#peak.atMs < Math.max(CONNECTING_MS, scaledMs)
  }

  /** Members of the UNL to which there is no working connection. */
  get unreached(): PublicKey[] {
    return this.#unreached
  }

  /** Runs every second. Returns true if `unreached` has changed. */
  check(): boolean {
    const { limits, peers } = this.#parts
    const nowMs = activeNow()
    for (const peer of peers.all()) {
      this.#followTransfer(peer, nowMs)
      if (silenceOf(peer, nowMs) <= limits.silentPeerTimeoutMs) this.#checkSilence(peer, nowMs)
      else peers.disconnect(peer.publicKey, 'silent', 'nothing was heard of the peer')
    }
    this.#logMissing(nowMs)
    return this.#checkReach(nowMs)
  }

  /**
   * Keeps a link alive while a transfer fills it. The receiver counts bytes as they come, since one encrypted frame can
   * take many seconds. The sender would hear nothing, because its pings and pongs wait behind its data. So the receiver
   * opens a stream as a sign of life: yamux allows no second ping.
   */
  #followTransfer(peer: Peer, nowMs: number): void {
    const { limits, tasks } = this.#parts
    const { connection } = peer.primary
    const bytes = socketOf(connection)?.bytesRead
    const before = this.#read.get(peer.primary)
    this.#read.set(peer.primary, { bytes, atMs: nowMs })
    if (before !== undefined && bytes !== before.bytes) peer.lastHeardMs = Math.max(peer.lastHeardMs, before.atMs)
    if (queueingOf(peer) <= 0 || nowMs - (peer.pingedMs ?? nowMs) <= limits.quietPeerAfterMs) return
    tasks.run(withDeadline(SIGN_OF_LIFE_MS, tasks.signal, (signal) => pingByStream(connection, signal)))
  }

  /** A silent peer is first pinged and then redialled. Only `silentPeerTimeoutMs` disconnects it. */
  #checkSilence(peer: Peer, nowMs: number): void {
    const { limits, log } = this.#parts
    const { publicKey } = peer
    if (nowMs - peer.lastHeardMs > limits.quietPeerAfterMs) this.#parts.tasks.run(this.ping(peer))
    const redial = this.#redials.get(publicKey)
    if (redial !== undefined && nowMs - redial.sinceMs > STABLE_MS) this.#redials.delete(publicKey)
    if (silenceOf(peer, nowMs) <= limits.doubtPeerAfterMs) {
      // This silence is over, and the pause before the next redial begins.
      if (redial !== undefined && redial.nextMs === 0)
        redial.nextMs = nowMs + backoffAfter(redial.count - 1, { firstMs: REDIAL_INTERVAL_MS })
      return
    }
    if (redial === undefined || (redial.nextMs !== 0 && nowMs >= redial.nextMs)) {
      log.info({ peer: publicKey }, 'a peer does not answer; another connection to it is tried')
      this.#redials.set(publicKey, { sinceMs: nowMs, nextMs: 0, count: Math.min((redial?.count ?? 0) + 1, 4) })
    } else if (redial.nextMs !== 0) return
    this.#parts.dialer.redialStale(publicKey)
  }

  /** Logs why each missing validator is not connected. */
  #logMissing(nowMs: number): void {
    const { self, log, peers, dialer } = this.#parts
    const missing = this.#parts.members.validators().filter((key) => key !== self && peers.get(key) === undefined)
    for (const key of this.#logMs.keys()) if (!missing.includes(key)) this.#logMs.delete(key)
    for (const key of missing) {
      const dueMs = this.#logMs.getOrInsert(key, nowMs + LOG_MISSING_AFTER_MS)
      if (nowMs < dueMs) continue
      this.#logMs.set(key, nowMs + LOG_MISSING_MS)
      const reason = (peers.notes.lastError(key) ?? dialer.lastError(key))?.text ?? 'it was not dialled yet'
      log.info({ peer: key, reason }, `a validator is not connected: ${reason}`)
    }
  }

  pingAll(): void {
    for (const peer of this.#parts.peers.all()) this.#parts.tasks.run(this.ping(peer))
  }

  /** Returns the round trip in ms, and rejects on a timeout. Concurrent calls share one ping. */
  ping(peer: Peer): Promise<number> {
    const running = this.#pinging.get(peer.publicKey)
    if (running !== undefined) return running
    const work = this.#ping(peer).finally(() => this.#pinging.delete(peer.publicKey))
    this.#pinging.set(peer.publicKey, work)
    return work
  }

  async #ping(peer: Peer): Promise<number> {
    const { limits, tasks } = this.#parts
    const link = peer.primary
    const deadline = new Deadline(limits.pingTimeoutMs, tasks.signal).allowing(() => slackOf(peer))
    peer.pingedMs ??= activeNow()
    peer.latencyMs = await pingConnection(link.connection, deadline.signal).finally(() => deadline.clear())
    link.minLatencyMs = Math.min(link.minLatencyMs ?? peer.latencyMs, peer.latencyMs)
    peer.pingedMs = undefined
    peer.lastHeardMs = activeNow()
    return peer.latencyMs
  }

  #checkReach(nowMs: number): boolean {
    const { self, limits, peers } = this.#parts
    // Each reported validator makes three peers forward its gossip, which would slow down the handshakes still running.
    if (this.#unreached.length === 0 && (this.#peak.count < 0 || this.isConnecting)) return false
    const unreached = this.#parts.members.validators().filter((key) => {
      if (key === self) return false
      const peer = peers.get(key)
      return peer === undefined || !peer.ready || silenceOf(peer, nowMs) > limits.suspectPeerAfterMs
    })
    if (unreached.join() === this.#unreached.join()) return false
    this.#unreached = unreached
    return true
  }
}
