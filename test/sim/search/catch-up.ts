import type { PublicKey } from '../../../src/base/model/index.ts'
import type { Clock } from '../clock.ts'
import type { Validator } from './validator.ts'

/** The waits of src/engine/replication/history/catch-up.ts. */
const PATIENCE_MS = 300
const RETRY_MS = 1000
const ROUND_MIN_MS = 50
const FEW_LEDGERS = 2

/** Fetches missed ledgers at the times at which a node does. Every request reaches an honest validator that has them. */
export class CatchUp {
  readonly #who: Validator
  readonly #peers: readonly Validator[]
  readonly #clock: Clock
  readonly #roundTripMs: number
  readonly #claims = new Map<PublicKey, number>()
  /** The last ledger that those who claim it were asked for in vain. */
  #askedSeq = 0
  #isRunning = false

  constructor(who: Validator, peers: readonly Validator[], clock: Clock, roundTripMs: number) {
    this.#who = who
    this.#peers = peers
    this.#clock = clock
    this.#roundTripMs = roundTripMs
  }

  /** `peer` has closed ledger `seq`, or says so. */
  hear(seq: number, peer: PublicKey): void {
    if (seq <= this.#who.core.tip.seq) return
    if (!this.#claims.has(peer)) this.#askedSeq = 0
    this.#claims.set(peer, Math.max(seq, this.#claims.get(peer) ?? 0))
    if (this.#isRunning) return
    this.#isRunning = true
    if (seq > this.#who.core.tip.seq + FEW_LEDGERS) this.#fetch()
    else this.#wait(PATIENCE_MS)
  }

  #isBehind(): boolean {
    for (const [peer, seq] of this.#claims) if (seq <= this.#who.core.tip.seq) this.#claims.delete(peer)
    return this.#claims.size > 0
  }

  /** The wait ends early once votes are overdue, except for the ledger that was just asked for in vain. */
  #wait(leftMs: number): void {
    const { seq, graceMs } = this.#who.core
    this.#clock.schedule(Math.min(leftMs, graceMs), () => {
      const { core } = this.#who
      const isOverdue = seq > this.#askedSeq && seq === core.seq && core.hasVoted
      if (leftMs <= graceMs || isOverdue || !this.#isBehind()) this.#fetch()
      else this.#wait(leftMs - graceMs)
    })
  }

  #fetch(): void {
    const who = this.#who
    this.#isRunning = this.#isBehind()
    if (!this.#isRunning) return
    this.#askedSeq = who.core.seq
    const furthest = this.#peers.reduce((a, b) => (b.ledgers.length > a.ledgers.length ? b : a))
    const missed = furthest.ledgers.slice(who.ledgers.length)
    this.#clock.schedule(this.#roundTripMs, () => {
      for (const closed of missed) who.step({ ...closed, type: 'certified' })
      if (missed.length === 0) this.#wait(RETRY_MS)
      else this.#clock.schedule(ROUND_MIN_MS - this.#roundTripMs, () => this.#fetch())
    })
  }
}
