import type { Hash, PublicKey } from '../base/model/index.ts'
import { safeFaults } from './quorum.ts'
import type { VoteBook } from './vote-book.ts'

/**
 * Decides when this validator's pledge is released. A pledge is a prevote in round 0 that binds like a lock, because
 * the pledges of all validators close a ledger without precommits (see unanimity.ts). A dissenter has prevoted for
 * another ledger, or has made two proposals. Once the dissenters outnumber the tolerated Byzantine validators, one of
 * them is honest, so the pledged ledger cannot have closed unanimously.
 */
export class Dissent {
  readonly #dissenters = new Set<PublicKey>()
  readonly #liarsMax: number

  constructor(validators: number, quorum: number) {
    this.#liarsMax = safeFaults(validators, quorum)
  }

  /** The set only grows, so a released pledge stays released. */
  get dissenters(): ReadonlySet<PublicKey> {
    return this.#dissenters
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
