import type { Clock } from '../clock.js'
import type { Validator } from './validator.js'

/** The waits of src/node/history/catch-up.ts. */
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
  #claimed = 0
  #isRunning = false

  constructor(who: Validator, peers: readonly Validator[], clock: Clock, roundTripMs: number) {
    this.#who = who
    this.#peers = peers
    this.#clock = clock
    this.#roundTripMs = roundTripMs
  }

  /** Somebody has closed ledger `seq`, or says so. */
  hear(seq: number): void {
    this.#claimed = Math.max(this.#claimed, seq)
    if (this.#isRunning || !this.#isBehind) return
    this.#isRunning = true
    if (seq > this.#who.core.tip.seq + FEW_LEDGERS) this.#fetch()
    else this.#wait(PATIENCE_MS, 0)
  }

  get #isBehind(): boolean {
    return this.#claimed > this.#who.core.tip.seq
  }

  /** The wait ends early once votes are overdue, except for the ledger that was just asked for in vain. */
  #wait(leftMs: number, askedSeq: number): void {
    const { seq, graceMs } = this.#who.core
    this.#clock.schedule(Math.min(leftMs, graceMs), () => {
      const { core } = this.#who
      const isOverdue = seq > askedSeq && seq === core.seq && core.hasVoted
      if (leftMs <= graceMs || isOverdue || !this.#isBehind) this.#fetch()
      else this.#wait(leftMs - graceMs, askedSeq)
    })
  }

  #fetch(): void {
    const who = this.#who
    this.#isRunning = this.#isBehind
    if (!this.#isRunning) return
    const { seq } = who.core
    const furthest = this.#peers.reduce((a, b) => (b.ledgers.length > a.ledgers.length ? b : a))
    const missed = furthest.ledgers.slice(who.ledgers.length)
    this.#clock.schedule(this.#roundTripMs, () => {
      for (const closed of missed) who.step({ ...closed, type: 'certified' })
      if (missed.length === 0) this.#wait(RETRY_MS, seq)
      else this.#clock.schedule(ROUND_MIN_MS - this.#roundTripMs, () => this.#fetch())
    })
  }
}
