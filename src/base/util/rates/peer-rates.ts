import type { PublicKey } from '../../model/index.ts'
import { BoundedMap } from '../collections/index.ts'
import { TimeShare } from './time-share.ts'
import { TokenBucket } from './token-bucket.ts'

/** A rate limit for each peer or user. The limit outlives connections, so reconnecting does not refill it. */
export class PeerRates {
  readonly #buckets: BoundedMap<PublicKey, TokenBucket>
  readonly #createBucket: () => TokenBucket

  /** @param maxPeers beyond this number, the least recently active key is forgotten */
  constructor({ perSecond, burst }: { perSecond: number; burst: number }, maxPeers: number, now?: () => number) {
    this.#buckets = new BoundedMap(maxPeers)
    this.#createBucket = () => new TokenBucket(perSecond, burst, now)
  }

  /** Returns how many calls of `take` would succeed now. */
  leftOf(peer: PublicKey): number {
    return (this.#buckets.get(peer) ?? this.#createBucket()).left
  }

  /** Counts one event. Returns false if it exceeds the limit. */
  take(peer: PublicKey): boolean {
    return this.#buckets.touch(peer, this.#createBucket).take()
  }

  /** Counts one event, also beyond the limit. Returns how long the peer must pause to be within the limit again. */
  borrow(peer: PublicKey): number {
    const bucket = this.#buckets.touch(peer, this.#createBucket)
    bucket.borrow()
    return bucket.debtMs
  }

  debtMsOf(peer: PublicKey): number {
    return this.#buckets.get(peer)?.debtMs ?? 0
  }

  debugCollections(): Record<string, unknown> {
    return { buckets: this.#buckets }
  }
}

const ADJUST_EVERY_MS = 1000

export interface PeerShare {
  /** The largest fraction of the node's time that one peer may use. */
  most: number
  /** The fraction for a peer that uses much more than the others. Defaults to `most`. */
  least?: number
}

/**
 * A share of this node's time for each peer or address. It outlives connections, so reconnecting does not refill it.
 *
 * If `least` is given, the share is twice the median peer's use. All peers may then be busy together, but none alone.
 */
export class PeerTimes {
  readonly #share: Required<PeerShare>
  readonly #burstMs: number
  readonly #now: () => number
  readonly #times: BoundedMap<PublicKey, TimeShare>
  #current: number
  #adjustedMs: number
  /** Each peer's total at the last adjustment, in ms. */
  #used = new Map<PublicKey, number>()

  /** @param maxPeers beyond this number, the least recently active peer is forgotten */
  constructor(share: PeerShare, burstMs: number, maxPeers: number, now: () => number = () => performance.now()) {
    this.#now = now
    this.#share = { least: share.most, ...share }
    this.#current = this.#share.least
    this.#burstMs = burstMs
    this.#times = new BoundedMap(maxPeers)
    this.#adjustedMs = now()
  }

  of(peer: PublicKey): TimeShare {
    this.#adjust()
    return this.#times.touch(peer, () => new TimeShare(this.#current, this.#burstMs, this.#now))
  }

  #adjust(): void {
    const elapsedMs = this.#now() - this.#adjustedMs
    const { most, least } = this.#share
    if (least === most || elapsedMs < ADJUST_EVERY_MS) return
    const used = new Map([...this.#times].map(([peer, { usedMs }]) => [peer, usedMs]))
    const parts = [...used].map(([peer, usedMs]) => (usedMs - (this.#used.get(peer) ?? 0)) / elapsedMs)
    // A peer that uses no time has left or is down.
    const active = parts.filter((part) => part > 0).sort((a, b) => a - b)
    const median = active[Math.floor((active.length - 1) / 2)] ?? 0
    this.#current = Math.min(most, Math.max(least, 2 * median))
    for (const time of this.#times.values()) time.setShare(this.#current)
    this.#used = used
    this.#adjustedMs += elapsedMs
  }
}
