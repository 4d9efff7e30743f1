/**
 * Tracks whose proposals and votes are still missing for the ledger being decided.
 *
 * `Decision` asks it whether to keep waiting or to go on without the missing validators. It combines the messages that
 * have arrived with the opinion of `SlowValidatorDetector`, and feeds that detector in turn. A validator counts as late
 * only once the messages of a quorum have arrived, since nothing could go on before that anyway. For example, with four
 * validators and three proposals in hand, the fourth is late, and with two proposals nobody is.
 *
 * The answers affect how long this node waits and which proposals it prefers in round 0. Safety does not depend on
 * them.
 */

import type { Proposal, PublicKey, VoteKind } from '../base/model/index.ts'
import type { ProposalBook } from './proposal-book.ts'
import type { RoundTimeouts } from './round-timeouts.ts'
import { type Selection, selectProposals } from './selection.ts'
import type { SlowValidatorDetector } from './slow-validator-detector.ts'
import type { VoteBook } from './vote-book.ts'

export interface RollCallOptions {
  self: PublicKey
  seq: number
  unl: readonly PublicKey[]
  quorum: number
  wire: number
  slowValidators: SlowValidatorDetector
  roundTimeouts: RoundTimeouts
  proposals: ProposalBook
  votes: VoteBook
}

/** A view of the proposals and votes of one seq. It has no state of its own. */
export class RollCall {
  readonly #options: RollCallOptions

  constructor(options: RollCallOptions) {
    this.#options = options
  }

  proposalOf(validator: PublicKey): Proposal | undefined {
    return this.#options.proposals.firstOf(validator)
  }

  /** The proposals to prevote for; null until a quorum has proposed. */
  select(): Selection | null {
    const missing = this.#withoutProposal()
    return this.#isQuorumIn(missing) ? selectProposals(this.#options.proposals.held(), missing, this.#options) : null
  }

  /** True if `some` or `every` validator whose vote is missing is known to be slow. */
  lacksSlow(round: number, kind: VoteKind, which: 'some' | 'every'): boolean {
    const { unl, votes, slowValidators } = this.#options
    return votes.missing(round, kind, unl)[which]((validator) => slowValidators.isSlow(validator))
  }

  /** The validators whose proposal is missing, or whose vote of this step in round 0, although a quorum's have come. */
  late(step: 'propose' | VoteKind): PublicKey[] {
    const { unl, votes } = this.#options
    const missing = [this.#withoutProposal(), step === 'propose' ? [] : votes.missing(0, step, unl)]
    return [...new Set(missing.filter((validators) => this.#isQuorumIn(validators)).flat())]
  }

  /**
   * Called when the ledger closes. If more than n - q validators prevoted like this one in round 0, those that prevoted
   * otherwise are charged for the delay.
   *
   * @returns the validators that have proposed
   */
  finish(): ReadonlySet<PublicKey> {
    const { self, unl, quorum, votes, proposals, slowValidators } = this.#options
    const prevotes = votes.votes(0, 'prevote')
    const own = prevotes.find(({ validator }) => validator === self)
    const dissent = prevotes.filter(({ hash }) => hash !== own?.hash)
    if (prevotes.length - dissent.length > unl.length - quorum) {
      for (const { validator } of dissent) slowValidators.noteDissent(validator)
    }
    return new Set(proposals.proposers())
  }

  #withoutProposal(): PublicKey[] {
    const { unl, proposals } = this.#options
    return unl.filter((validator) => !proposals.has(validator))
  }

  #isQuorumIn(missing: readonly PublicKey[]): boolean {
    const { unl, quorum } = this.#options
    return unl.length - missing.length >= quorum
  }
}
