/**
 * Keeps the node connected by dialling the validators, the configured addresses and other known nodes, with backoff.
 * libp2p 3 dials nobody by itself, and its reconnect queue uses addresses that identify overwrites.
 *
 * Each node to reach is a `Target`, named by its key, or by a configured address until its key is known. A target waits
 * for its timer, then for a slot in the queue of its rank, and then tries its addresses one by one. If all fail, the
 * timer is set again. Trusted targets (validators and configured peers) are retried for ever, and others are forgotten
 * after repeated failures.
 *
 * The backoff is cut short on any sign that a dial may now succeed: a new address, a newly connected relay, or the
 * return of another peer that was lost at about the same time. See backoff.ts for the delays, dial-order.ts for the
 * choice of address, and turns.ts for which of two nodes dials first.
 */

import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import type { PublicKey } from '../../base/model/index.ts'
import { type DialAddress, relayOf, withPeerId } from '../addresses/addresses.ts'
import { toPeerId, toPublicKey } from '../addresses/peer-id.ts'
import type { FailedDial } from '../dial-outcome.ts'
import type { Endpoint } from '../endpoint.ts'
import type { Peers } from '../peers/peers.ts'
import { backoffMs, maxConcurrentDials, type Rank, rankOf } from './backoff.ts'
import { dialOnce } from './dial-once.ts'
import { type Candidate, DialOrder, MAX_UNCONFIRMED_IN_A_ROW } from './dial-order.ts'
import { DialQueue } from './dial-queue.ts'
import { explainNoAddress, NO_ADDRESS, Target } from './dial-target.ts'
import { shouldYield, type TurnParts, Turns } from './turns.ts'

export interface DialerParts extends TurnParts {
  endpoint: Endpoint
  peers: Peers
}

/** After a failed dial that took longer than this, connected relays are retried first. */
const SLOW_DIAL_MS = 1000
/** Newly reported addresses reset a peer's backoff at most this often. */
const NEWS_INTERVAL_MS = 2000
/** `setTimeout` fires immediately for a longer delay. */
const TIMER_MAX_MS = 2 ** 31 - 1
/** Peers lost within this time of each other were probably lost for the same reason. */
const ONE_CAUSE_MS = 30_000
/** A returning peer resets the backoff of other peers at most this often. */
const HURRY_INTERVAL_MS = 10_000

export class Dialer {
  readonly #parts: DialerParts
  readonly #order: DialOrder
  readonly #turns: Turns
  readonly #targets = new Map<string, Target>()
  /** Configured addresses that came without a peer id. */
  readonly #keyless = new Set<string>()
  readonly #queues: Record<Rank, DialQueue<Target>>
  #hurriedMs = Number.NEGATIVE_INFINITY

  constructor(parts: DialerParts) {
    this.#parts = parts
    this.#order = new DialOrder(parts)
    this.#turns = new Turns(parts)
    const queueOf = (rank: Rank): DialQueue<Target> => new DialQueue(maxConcurrentDials(rank, parts.limits))
    this.#queues = { 0: queueOf(0), 1: queueOf(1), 2: queueOf(2) }
    const { events } = parts.peers
    events.on('connect', ({ publicKey, hello }) => {
      this.connected(publicKey)
      if (this.#turns.endFirstAt(hello.seq)) this.#dialWaitingValidators()
      this.#onRelayConnected(publicKey)
    })
    events.on('disconnect', ({ publicKey }) => this.lost(publicKey))
    events.on('ban', ({ publicKey, durationMs, reason }) => this.postpone(publicKey, durationMs, reason))
    parts.tasks.onStop(() => this.#stop())
  }

  /** Dials every node that is known at the start. */
  start(configured: readonly DialAddress[]): void {
    for (const peer of this.#turns.start()) this.#schedule(this.#target(peer), 0)
    for (const address of configured) this.addConfigured(address)
    this.wakeAll()
  }

  addConfigured(address: DialAddress): void {
    const key = address.peerId === null ? null : toPublicKey(peerIdFromString(address.peerId))
    if (key === null) {
      this.#keyless.add(address.transport)
      this.#dialKeyless(address.transport)
      return
    }
    if (key === this.#parts.self) return
    this.#parts.members.bindConfigured(key, address.transport)
    this.wake(key)
  }

  lastError(peer: PublicKey): { text: string; atMs: number } | null {
    const error = this.#targets.get(peer)?.lastError ?? null
    return error?.text === NO_ADDRESS ? explainNoAddress(this.#targets.values(), error) : error
  }

  /** For a peer without any address, these are the configured addresses that lack a key, one of which may be its own. */
  failedDials(peer: PublicKey): FailedDial[] {
    const target = this.#targets.get(peer)
    if (target?.lastError?.text !== NO_ADDRESS) return target?.failedDials ?? []
    const keyless = [...this.#keyless].flatMap((transport) => this.#targets.get(transport)?.failedDials ?? [])
    return [...target.failedDials, ...keyless].slice(0, this.#parts.limits.maxAddressesPerPeer)
  }

  addressOf(peer: PublicKey): string | null {
    return this.#order.of(peer)[0]?.transport ?? null
  }

  /** Dials every member of the UNL and every node of the address book that is not connected. */
  wakeAll(): void {
    for (const peer of new Set([...this.#parts.members.validators(), ...this.#parts.book.peers()])) this.wake(peer)
  }

  /** Schedules a dial, unless the peer is connected or a dial is pending. */
  wake(peer: PublicKey): void {
    if (peer === this.#parts.self || this.#parts.peers.isResponsive(peer)) return
    const target = this.#target(peer)
    if (target.timer === null && !target.dialling) this.#schedule(target, this.#turns.delayMs(peer))
  }

  /** Like `wake`, but a new address of a trusted peer also resets its backoff. */
  hearOf(peer: PublicKey, isNews: boolean): void {
    this.wake(peer)
    const target = this.#targets.get(peer)
    if (!isNews || target === undefined || this.#parts.peers.isResponsive(peer) || !this.#isTrusted(target)) return
    const nowMs = performance.now()
    if (nowMs - target.newsMs < NEWS_INTERVAL_MS) return
    target.newsMs = nowMs
    target.failures = 0
    if (!target.dialling) {
      this.#schedule(target, this.#turns.delayMs(peer))
      return
    }
    this.#reconsider(target, peer)
  }

  /** The new peer may be a relay. Targets behind it skip their backoff and abandon slower dials. */
  #onRelayConnected(relay: PublicKey): void {
    const relayId = toPeerId(relay).toString()
    for (const target of this.#targets.values()) {
      const { key } = target
      if (key === null) continue
      if (target.dialling) this.#reconsider(target, key)
      else if (target.timer !== null && this.#isTrusted(target)) {
        const isBehind = this.#parts.book.addresses(key).some((transport) => relayOf(transport) === relayId)
        if (isBehind) this.#dialSoon(target)
      }
    }
  }

  #dialWaitingValidators(): void {
    for (const key of this.#parts.members.validators()) {
      const target = this.#targets.get(key)
      if (target !== undefined && target.timer !== null && target.failures === 0) this.#schedule(target, 0)
    }
  }

  /** This machine is online again, so all trusted peers are dialled immediately. */
  networkBack(): void {
    this.#hurry(Number.NEGATIVE_INFINITY)
  }

  /** An unreachable peer is back. Peers that were lost with it or later may be back too. */
  #hurryLike({ failures, lostMs }: Target): void {
    if (failures > 0) this.#hurry(lostMs - ONE_CAUSE_MS)
  }

  #hurry(lostSinceMs: number): void {
    const nowMs = performance.now()
    if (nowMs - this.#hurriedMs < HURRY_INTERVAL_MS) return
    this.#hurriedMs = nowMs
    for (const target of this.#targets.values()) {
      if (target.timer === null || target.lostMs < lostSinceMs || !this.#isTrusted(target)) continue
      target.eagerMs = nowMs
      this.#dialSoon(target)
    }
  }

  #dialSoon(target: Target): void {
    target.failures = 0
    this.#schedule(target, target.key === null ? 0 : this.#turns.delayMs(target.key))
  }

  /** Aborts the running dial if a better address is known. */
  #reconsider({ current, tried }: Target, peer: PublicKey): void {
    if (current === null || current.isFixed) return
    const best = this.#order.of(peer).find(({ transport }) => transport === current.transport || !tried.has(transport))
    if (best?.transport !== current.transport) current.turn.abort(new Error('a better address is known'))
  }

  /** The peer's last connection has closed. Redials it immediately, or after a delay if the peer should dial first. */
  lost(peer: PublicKey): void {
    const target = this.#target(peer)
    target.failures = 0
    target.lostMs = performance.now()
    target.eagerMs = target.lostMs
    if (!target.dialling) this.#schedule(target, this.#turns.delayMs(peer))
  }

  /** Dials a second connection beside a stale one, and retries until the peer is heard. */
  redialStale(peer: PublicKey): void {
    const target = this.#target(peer)
    if (target.timer === null && !target.dialling) this.lost(peer)
  }

  connected(peer: PublicKey): void {
    const target = this.#targets.get(peer)
    if (target === undefined) return
    if (this.#isTrusted(target)) this.#hurryLike(target)
    target.failures = 0
    target.lastError = null
    target.failedDials = []
    target.taken.clear()
    // The reason for any postponement has passed.
    target.notBeforeMs = 0
    this.#unschedule(target)
  }

  /** Clears the peer's failures and any postponement, and schedules a dial. */
  resetBackoff(peer: PublicKey): void {
    const target = this.#targets.get(peer)
    if (target !== undefined) {
      target.notBeforeMs = 0
      target.failures = 0
      this.#unschedule(target)
    }
    this.wake(peer)
  }

  /** Suspends dials to the peer for a time, for example after a refusal or a ban. */
  postpone(peer: PublicKey, delayMs: number, why: string): void {
    const target = this.#target(peer)
    target.notBeforeMs = performance.now() + delayMs
    target.lastError = { text: why, atMs: Date.now() }
    if (!target.dialling) this.#schedule(target, delayMs)
  }

  #stop(): void {
    for (const queue of Object.values(this.#queues)) queue.clear()
    for (const target of this.#targets.values()) this.#unschedule(target)
    this.#targets.clear()
  }

  #target(id: string, key: PublicKey | null = id): Target {
    let target = this.#targets.get(id)
    if (target === undefined) {
      if (this.#targets.size >= this.#parts.limits.maxKnownPeers) this.#evictOldest()
      target = new Target(id, key)
      this.#targets.set(id, target)
    }
    return target
  }

  /** Trusted targets and running dials are never evicted. */
  #evictOldest(): void {
    for (const target of this.#targets.values()) {
      if (target.dialling || this.#isTrusted(target)) continue
      this.#unschedule(target)
      this.#leaveQueues(target)
      this.#targets.delete(target.id)
      return
    }
  }

  #unschedule(target: Target): void {
    if (target.timer !== null) clearTimeout(target.timer)
    target.timer = null
  }

  #schedule(target: Target, delayMs: number): void {
    this.#unschedule(target)
    if (this.#parts.tasks.signal.aborted) return
    const waitMs = Math.max(delayMs, target.notBeforeMs - performance.now())
    target.timer = setTimeout(
      () => {
        target.timer = null
        // A ban of months outlasts the longest timer.
        if (waitMs > TIMER_MAX_MS) this.#schedule(target, 0)
        else if (shouldYield(this.#parts, this.#targets.values(), target)) {
          target.yields++
          this.#schedule(target, this.#parts.limits.dialTurnDelayMs)
        } else this.#begin(target)
      },
      Math.min(waitMs, TIMER_MAX_MS)
    )
  }

  #begin(target: Target): void {
    if (target.timer !== null) {
      // The target was postponed while it was queued. Its timer will bring it back.
      this.#leaveQueues(target)
      return
    }
    const queue = this.#queues[rankOf(target, this.#parts.members)]
    // The target may have waited in another queue before it became a validator.
    this.#leaveQueues(target, queue)
    if (!queue.enter(target)) return
    const work = this.#attempt(target, queue).catch((error: unknown) =>
      this.#parts.log.error({ err: error }, 'a dial failed in an unexpected way')
    )
    this.#parts.tasks.run(work)
  }

  #leaveQueues(target: Target, except?: DialQueue<Target>): void {
    for (const queue of Object.values(this.#queues)) if (queue !== except) queue.leave(target)
  }

  #isTrusted(target: Target): boolean {
    return rankOf(target, this.#parts.members) < 2
  }

  async #attempt(target: Target, queue: DialQueue<Target>): Promise<void> {
    if (target.dialling || (target.key !== null && this.#parts.peers.isResponsive(target.key))) return
    const { limits, book } = this.#parts
    if (!this.#isTrusted(target) && !this.#parts.peers.wantsOthers()) {
      // If the address book has the peer, the next `wakeAll` brings it back.
      this.#targets.delete(target.id)
      return
    }
    target.dialling = true
    let reached = false
    try {
      const work = target.key === null ? this.#dialUnknown(target) : this.#dialKnown(target, target.key)
      reached = await queue.during(work)
    } finally {
      for (const next of queue.due()) this.#begin(next)
      target.dialling = false
    }
    if (reached) target.failures = 0
    if (reached || this.#parts.tasks.signal.aborted || this.#targets.get(target.id) !== target) return
    if (target.key !== null && this.#parts.peers.isResponsive(target.key)) return
    target.failures++
    if (target.key !== null && !this.#isTrusted(target) && target.failures >= limits.forgetAfterFailures) {
      this.#targets.delete(target.id)
      book.forget(target.key)
      return
    }
    this.#schedule(target, backoffMs(this.#parts, this.#targets.values(), target))
  }

  /** Tries the addresses of a node whose key is known. Returns true once it is connected. */
  async #dialKnown(target: Target, key: PublicKey): Promise<boolean> {
    target.tried.clear()
    let unconfirmed = 0
    // Each dial chooses again, because better addresses may have become known meanwhile.
    const next = (): Candidate | undefined => this.#order.next(key, target.tried, unconfirmed)
    if (next() === undefined) target.lastError = { text: NO_ADDRESS, atMs: Date.now() }
    for (let chosen = next(); chosen !== undefined; chosen = next()) {
      if (this.#parts.peers.isResponsive(key)) return true
      if (this.#parts.tasks.signal.aborted) return false
      const { transport, isConfirmed } = chosen
      const isFixed = isConfirmed && unconfirmed >= MAX_UNCONFIRMED_IN_A_ROW
      unconfirmed = isConfirmed ? 0 : unconfirmed + 1
      const isAgain = target.tried.delete(transport)
      target.tried.add(transport)
      const startMs = performance.now()
      const turn = new AbortController()
      target.current = { transport, turn, isFixed }
      const result = await dialOnce(this.#parts, this.#targets, target, withPeerId(transport, key), turn.signal)
      target.current = null
      if (result.key === key) return true
      if (!isAgain && performance.now() - startMs > SLOW_DIAL_MS && !this.#order.usesConnectedRelay(transport)) {
        // The peer may have reserved at a relay meanwhile, and relays answer fast. This happens once for each slow
        // address, or the remaining addresses would starve.
        for (const each of target.tried) if (this.#order.usesConnectedRelay(each)) target.tried.delete(each)
      }
      if (turn.signal.aborted && !result.connected) {
        // We aborted the dial ourselves, so the address is retried later.
        target.tried.delete(transport)
        continue
      }
      if (result.key === null && result.connected) return false
      const isTaken =
        result.wrongNode && (this.#unbindKeyless(key, transport) || (await this.#meetAt(target, transport)))
      if (isTaken) this.#parts.book.remove(key, transport)
      else this.#parts.book.failed(key, transport)
    }
    return false
  }

  /**
   * Another node answers at a trusted peer's address. Containers and machines with DHCP trade addresses, so that node may
   * be the only way back into the network. It is dialled without a key, and gains no trust by its address. Returns false if
   * that has to be tried again.
   */
  async #meetAt(target: Target, transport: string): Promise<boolean> {
    const { peers, book } = this.#parts
    const isKnown = target.taken.has(transport) || peers.findByAddress(transport) !== null
    if (isKnown || target.key === null || !this.#isTrusted(target) || relayOf(transport) !== null) return true
    const stranger = new Target(transport, null)
    const met = await dialOnce(this.#parts, this.#targets, stranger, multiaddr(transport))
    if (met.self) book.tradedWith(target.key)
    const isRefused = stranger.notBeforeMs > performance.now()
    if (met.self || met.key !== null || isRefused) target.taken.add(transport)
    return target.taken.has(transport)
  }

  /** Dials a configured address without a peer id, and binds it to the key that answers. Returns true on success. */
  async #dialUnknown(target: Target): Promise<boolean> {
    const transport = target.id
    let key = this.#parts.peers.findByAddress(transport)
    if (key === null) {
      const result = await dialOnce(this.#parts, this.#targets, target, multiaddr(transport))
      if (result.self) {
        if (target.notBeforeMs === 0) {
          this.#parts.log.info(
            { address: transport },
            'a configured peer address leads to this node itself, or to one with the same key; it is retried periodically'
          )
        }
        // A name that stands for many nodes leads to another one the next time.
        target.notBeforeMs = performance.now() + this.#parts.limits.mismatchRedialMs
        return false
      }
      key = result.key
    }
    if (key === null) return false
    this.#targets.delete(target.id)
    this.#hurryLike(target)
    this.#parts.members.bindConfigured(key, transport)
    if (!this.#parts.peers.isResponsive(key)) this.wake(key)
    return true
  }

  /** Another node answers at the address now. Without a configured peer id, that node becomes the configured peer. */
  #unbindKeyless(key: PublicKey, transport: string): boolean {
    const isUnbound = this.#keyless.has(transport) && this.#parts.members.unbindConfigured(key, transport)
    if (isUnbound) this.#dialKeyless(transport)
    return isUnbound
  }

  #dialKeyless(transport: string): void {
    this.#schedule(this.#target(transport, null), 0)
  }
}
