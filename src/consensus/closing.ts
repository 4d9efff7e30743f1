import type { Certificate, ConsensusConfig, Ledger, PublicKey } from '../base/model/index.ts'
import type { ContentFinder } from './content-finder.ts'
import type { Content } from './proposal-book.ts'
import { mayCloseUnanimously } from './unanimity.ts'
import type { VoteBook } from './vote-book.ts'

export type Closed = { ledger: Ledger; certificate: Certificate }

interface ClosingOptions {
  seq: number
  config: ConsensusConfig
  unl: readonly PublicKey[]
  quorum: number
  wire: number
  votes: VoteBook
  contents: ContentFinder
}

/** Finds the ledger that the votes of one seq have closed. This does not depend on the node's own step or lock. */
export class Closing {
  readonly #options: ClosingOptions
  readonly #seq: number
  readonly #quorum: number
  readonly #votes: VoteBook
  readonly #contents: ContentFinder

  constructor(options: ClosingOptions) {
    this.#options = options
    this.#seq = options.seq
    this.#quorum = options.quorum
    this.#votes = options.votes
    this.#contents = options.contents
  }

  find(): Closed | null {
    return this.#findUnanimous() ?? this.#findClosed()
  }

  mayBeUnanimous({ ledger }: Content): boolean {
    return mayCloseUnanimously(ledger.header, this.#options.config, this.#options.wire)
  }

  #findUnanimous(): Closed | null {
    const { leader, most } = this.#votes.tally(0, 'prevote')
    if (leader === null || most < this.#options.unl.length) return null
    const content = this.#contents.findClosing(leader)
    if (content === undefined || !this.mayBeUnanimous(content)) return null
    const prevotes = this.#votes.voteSet(this.#seq, 0, 'prevote', leader)
    return { ledger: content.ledger, certificate: { ...prevotes, isUnanimous: true } }
  }

  #findClosed(): Closed | null {
    for (const round of this.#votes.rounds()) {
      const { leader, most } = this.#votes.tally(round, 'precommit')
      if (leader === null || most < this.#quorum) continue
      const content = this.#contents.findClosing(leader)
      if (content === undefined) continue
      return { ledger: content.ledger, certificate: this.#votes.voteSet(this.#seq, round, 'precommit', leader) }
    }
    return null
  }
}
