import type { Hash, PublicKey } from '../model/index.js'
import type { ConsensusEffect } from './events.js'
import type { Content, ProposalBook } from './proposal-book.js'
import type { Timers } from './timers.js'

/** Each validator's claim about a ledger's proposals. A false claim only yields another hash, and is harmless. */
interface Hints {
  proposals: Map<PublicKey, Hash[]>
  /** The attempt of the latest hint. */
  attempt: number
}

export interface ContentFinderOptions {
  seq: number
  /** The number of validators, which bounds a ledger's proposals. */
  validators: number
  proposals: ProposalBook
  timers: Timers
  resendMs: number
  emit: (effect: ConsensusEffect) => void
}

/** A ledger's hints are dropped this many attempts after the latest hint. */
const ATTEMPTS_KEPT = 32

/** Finds the content of the ledgers that other validators vote on in one seq, and fetches missing proposals. */
export class ContentFinder {
  readonly #seq: number
  readonly #validators: number
  readonly #proposals: ProposalBook
  readonly #timers: Timers
  readonly #resendMs: number
  readonly #emit: (effect: ConsensusEffect) => void
  readonly #hints = new Map<Hash, Hints>()
  /** The requests since the last `askAgain`, by ledger and validator. */
  readonly #asked = new Set<string>()

  constructor({ seq, validators, proposals, timers, resendMs, emit }: ContentFinderOptions) {
    this.#seq = seq
    this.#validators = validators
    this.#proposals = proposals
    this.#timers = timers
    this.#resendMs = resendMs
    this.#emit = emit
  }

  noteHint(hash: Hash, from: PublicKey, proposals: Hash[], attempt: number): void {
    if (proposals.length === 0 || proposals.length > this.#validators) return
    let hints = this.#hints.get(hash)
    if (hints === undefined) {
      hints = { proposals: new Map(), attempt }
      this.#hints.set(hash, hints)
    }
    hints.proposals.set(from, proposals)
    hints.attempt = attempt
  }

  find(hash: Hash): Content | undefined {
    const known = this.#proposals.content(hash)
    if (known !== undefined) return known
    for (const [validator, proposals] of this.#hints.get(hash)?.proposals ?? []) {
      const built = this.#proposals.buildFrom(proposals)
      if (built === 'invalid') continue
      if ('missing' in built) {
        this.#ask(hash, proposals, built.missing, validator)
        continue
      }
      if (built.ledger.hash === hash) return built
    }
    return undefined
  }

  askAgain(): void {
    this.#asked.clear()
  }

  forget(currentAttempt: number): void {
    for (const [hash, { attempt }] of this.#hints) {
      if (attempt < currentAttempt - ATTEMPTS_KEPT) this.#hints.delete(hash)
    }
  }

  #ask(ledger: Hash, proposals: Hash[], missing: Hash[], from: PublicKey): void {
    const key = `${ledger} ${from}`
    if (this.#asked.has(key)) return
    this.#asked.add(key)
    this.#proposals.want(proposals)
    const others = [...(this.#hints.get(ledger)?.proposals.keys() ?? [])].filter((validator) => validator !== from)
    this.#emit({ type: 'fetch', seq: this.#seq, proposals: missing, from: [from, ...others] })
    // The request may get lost, so the next resend repeats it.
    this.#timers.set('resend', this.#resendMs)
  }
}
