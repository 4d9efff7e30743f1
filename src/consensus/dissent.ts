import type { Hash, PublicKey } from '../model/index.js'
import { safeFaults } from './quorum.js'
import type { VoteBook } from './vote-book.js'

/** Collects the validators that prove that a pledged ledger has not closed unanimously, unless they all lie. */
export class Dissent {
  readonly #dissenters = new Set<PublicKey>()
  readonly #liarsMax: number

  constructor(validators: number, quorum: number) {
    this.#liarsMax = safeFaults(validators, quorum)
  }

  /** True once an honest validator must be among the dissenters. */
  releases(pledged: Hash, votes: VoteBook, currentRound: number, equivocators: ReadonlySet<PublicKey>): boolean {
    for (const round of votes.rounds()) {
      // Only earlier rounds count, so that the votes show who broke a pledge first.
      if (round >= currentRound) break
      for (const { validator, hash } of votes.votes(round, 'prevote')) {
        if (hash !== null && hash !== pledged) this.#dissenters.add(validator)
      }
    }
    // Pledges to different ledgers need an equivocator. It is one of the liars, whether or not it votes.
    for (const validator of equivocators) this.#dissenters.add(validator)
    return this.#dissenters.size > this.#liarsMax
  }
}
