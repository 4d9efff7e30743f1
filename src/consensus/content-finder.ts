/**
 * A vote names a ledger only by its hash, but a validator votes only for a ledger that it has built itself. Prevotes
 * and candidates therefore carry a hint: the hashes of the ledger's proposals. This file follows the hints to build the
 * ledger, and asks a hint's author for the proposals that are missing here.
 */

import type { Hash, PublicKey } from '../base/model/index.ts'
import type { ConsensusEffect } from './events.ts'
import type { Content, ProposalBook } from './proposal-book.ts'
import type { Timers } from './timers.ts'

/** One validator's claim about a ledger's proposals. A false claim only yields another hash. */
interface Hint {
  proposals: Hash[]
  /** The rounds in which the validator has named the ledger. */
  rounds: Set<number>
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

/** A hint is dropped this many rounds after it was last given. */
const ROUNDS_KEPT = 32

/**
 * Finds the content of the ledgers that other validators vote on in one seq, and fetches missing proposals. A validator
 * names at most two ledgers in a round, so following only the hints of this round bounds what is fetched.
 */
export class ContentFinder {
  readonly #seq: number
  readonly #validators: number
  readonly #proposals: ProposalBook
  readonly #timers: Timers
  readonly #resendMs: number
  readonly #emit: (effect: ConsensusEffect) => void
  readonly #hints = new Map<Hash, Map<PublicKey, Hint>>()
  /** The requests since the last `askAgain`, by ledger and validator. */
  readonly #asked = new Set<string>()
  #round = 0

  constructor({ seq, validators, proposals, timers, resendMs, emit }: ContentFinderOptions) {
    this.#seq = seq
    this.#validators = validators
    this.#proposals = proposals
    this.#timers = timers
    this.#resendMs = resendMs
    this.#emit = emit
  }

  /** @param round that of the vote or candidate which brings the hint */
  noteHint(hash: Hash, from: PublicKey, proposals: Hash[], round: number): void {
    if (proposals.length === 0 || proposals.length > this.#validators) return
    const hints = this.#hints.get(hash) ?? new Map<PublicKey, Hint>()
    // A ledger has one list of proposals, so only a liar would change its hint.
    const hint = hints.get(from) ?? { proposals, rounds: new Set() }
    hint.rounds.add(round)
    this.#hints.set(hash, hints.set(from, hint))
  }

  find(hash: Hash): Content | undefined {
    const known = this.#proposals.content(hash)
    if (known !== undefined) return known
    for (const [validator, hint] of this.#hints.get(hash) ?? []) {
      const built = this.#proposals.buildFrom(hint.proposals)
      if (built === 'invalid') continue
      if ('missing' in built) {
        if (hint.rounds.has(this.#round)) this.#ask(hash, hint.proposals, built.missing, validator)
        continue
      }
      if (built.ledger.hash === hash) return built
    }
    return undefined
  }

  /** Like `find`, for the ledger whose votes close this seq. Its hints of all rounds are followed. */
  findClosing(hash: Hash): Content | undefined {
    for (const { rounds } of this.#hints.get(hash)?.values() ?? []) rounds.add(this.#round)
    return this.find(hash)
  }

  /** The proposals that the hints of this round and of the one before name. */
  named(): Hash[] {
    const hints = [...this.#hints.values()].flatMap((byValidator) => [...byValidator.values()])
    const recent = hints.filter(({ rounds }) => rounds.has(this.#round) || rounds.has(this.#round - 1))
    return recent.flatMap(({ proposals }) => proposals)
  }

  askAgain(): void {
    this.#asked.clear()
  }

  enterRound(round: number): void {
    this.#round = round
    this.askAgain()
    for (const [hash, hints] of this.#hints) {
      for (const [validator, { rounds }] of hints) {
        for (const given of rounds) if (given < round - ROUNDS_KEPT) rounds.delete(given)
        if (rounds.size === 0) hints.delete(validator)
      }
      if (hints.size === 0) this.#hints.delete(hash)
    }
  }

  /** Only the hint's author is asked. A false hint can then spoil no request to an honest validator. */
  #ask(ledger: Hash, proposals: Hash[], missing: Hash[], from: PublicKey): void {
    const key = `${ledger} ${from}`
    if (this.#asked.has(key)) return
    this.#asked.add(key)
    this.#proposals.want(proposals)
    this.#emit({ type: 'fetch', seq: this.#seq, proposals: missing, from })
    // The request may get lost, so the next resend repeats it.
    this.#timers.set('resend', this.#resendMs)
  }
}
