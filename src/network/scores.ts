/**
 * Peer reputation. Each protocol violation lowers a peer's score, which decays back towards zero, and a low score bans
 * the peer for a while. The operator's bans are held here too; peers/ban-store.ts persists those.
 */

import type { PublicKey } from '../base/model/index.ts'
import { BoundedMap } from '../base/util/collections/index.ts'
import type { NetworkLimits } from './limits.ts'

/** The penalty for each offence. A peer at or below `limits.banBelowScore` (-100) is disconnected and banned for a while. */
export const PENALTIES = {
  /** A signature that does not verify, which does not happen by accident. */
  'bad-signature': 25,
  /** Bytes that do not decode. */
  garbage: 34,
  /** A message that its handler rejected without a more exact rule. */
  'rejected-message': 25,
  'oversized-message': 34,
  /** More requests than the rate limit; an honest but busy peer may touch it. */
  'request-flood': 2,
  'oversized-request': 10,
  'bad-request': 10,
  /** An answer that is provably not what was asked for. */
  'wrong-answer': 34
} as const

export type ScoreRule = keyof typeof PENALTIES

interface Score {
  value: number
  atMs: number
}

/** Holds the scores and the bans. Scores are zero or negative, and halve in each `scoreHalfLifeMs`. */
export class PeerScores {
  readonly #limits: NetworkLimits
  /** The clock is monotonic, so that setting the wall clock back does not extend a ban. */
  readonly #now: () => number
  readonly #scores: BoundedMap<PublicKey, Score>
  readonly #bans = new Map<PublicKey, { untilMs: number; reason: string }>()

  constructor(limits: NetworkLimits, now: () => number = () => performance.now()) {
    this.#limits = limits
    this.#now = now
    this.#scores = new BoundedMap(limits.maxKnownPeers)
  }

  get(peer: PublicKey): number {
    const score = this.#scores.get(peer)
    if (score === undefined) return 0
    const halves = Math.max(0, this.#now() - score.atMs) / this.#limits.scoreHalfLifeMs
    const value = score.value * 0.5 ** halves
    return value > -0.5 ? 0 : value
  }

  /** Applies the rule's penalty. Returns true if that bans the peer, which the caller must then disconnect. */
  report(peer: PublicKey, rule: ScoreRule): boolean {
    const value = this.get(peer) - PENALTIES[rule]
    this.#scores.set(peer, { value, atMs: this.#now() })
    // The score is rounded because it decays a little between two offences.
    if (Math.round(value) > this.#limits.banBelowScore || this.isBanned(peer)) return false
    this.ban(peer, this.#limits.banMs, rule)
    return true
  }

  /** Bans the peer regardless of its score. */
  ban(peer: PublicKey, durationMs: number, reason: string): void {
    this.#bans.delete(peer)
    this.#bans.set(peer, { untilMs: this.#now() + durationMs, reason })
    if (this.#bans.size <= this.#limits.maxKnownPeers) return
    // The ban that ends first is evicted, so that a flood of short bans cannot displace the operator's.
    const [next] = [...this.#bans].sort(([, a], [, b]) => a.untilMs - b.untilMs)
    if (next !== undefined) this.#bans.delete(next[0])
  }

  /** Lifts the ban and resets the score. Returns false if there was no ban. */
  unban(peer: PublicKey): boolean {
    this.#scores.delete(peer)
    return this.#bans.delete(peer)
  }

  banOf(peer: PublicKey): { leftMs: number; reason: string } | null {
    const leftMs = this.banLeftMs(peer)
    const reason = this.#bans.get(peer)?.reason
    return reason === undefined ? null : { leftMs, reason }
  }

  bans(): { publicKey: PublicKey; leftMs: number; reason: string }[] {
    return [...this.#bans]
      .map(([publicKey, { reason }]) => ({ publicKey, leftMs: this.banLeftMs(publicKey), reason }))
      .filter(({ leftMs }) => leftMs > 0)
  }

  isBanned(peer: PublicKey): boolean {
    return this.banLeftMs(peer) > 0
  }

  banLeftMs(peer: PublicKey): number {
    const ban = this.#bans.get(peer)
    if (ban === undefined) return 0
    const leftMs = ban.untilMs - this.#now()
    if (leftMs > 0) return leftMs
    this.#bans.delete(peer)
    // After a ban the peer starts half way, so that a second offence bans it sooner.
    this.#scores.set(peer, { value: this.#limits.banBelowScore / 2, atMs: this.#now() })
    return 0
  }
}
