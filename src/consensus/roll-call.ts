import type { Proposal, PublicKey, VoteKind } from '../model/index.js'
import type { ProposalBook } from './proposal-book.js'
import type { RoundTimeouts } from './round-timeouts.js'
import { type Selection, selectProposals } from './selection.js'
import type { SlowValidatorDetector } from './slow-validator-detector.js'
import type { VoteBook } from './vote-book.js'

export interface RollCallOptions {
  self: PublicKey
  seq: number
  unl: readonly PublicKey[]
  quorum: number
  wire: number
  punctuality: SlowValidatorDetector
  tempo: RoundTimeouts
  proposals: ProposalBook
  votes: VoteBook
}

/** Knows who is missing for one ledger, and who of them is worth a wait. */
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

  /** True if some of the votes that are missing are those of slow validators, or all. */
  lacksSlow(round: number, kind: VoteKind, which: 'some' | 'every'): boolean {
    const { unl, votes, punctuality } = this.#options
    return votes.missing(round, kind, unl)[which]((validator) => punctuality.isSlow(validator))
  }

  /** The validators whose proposal is missing, or whose vote of this step in round 0, although a quorum's have come. */
  late(step: 'propose' | VoteKind): PublicKey[] {
    const { unl, votes } = this.#options
    const missing = [this.#withoutProposal(), step === 'propose' ? [] : votes.missing(0, step, unl)]
    return [...new Set(missing.filter((validators) => this.#isQuorumIn(validators)).flat())]
  }

  /** Charges those who have prevoted against this validator and its company. @returns the validators that have proposed */
  finish(): ReadonlySet<PublicKey> {
    const { self, unl, quorum, votes, proposals, punctuality } = this.#options
    const prevotes = votes.votes(0, 'prevote')
    const own = prevotes.find(({ validator }) => validator === self)
    const dissent = prevotes.filter(({ hash }) => hash !== own?.hash)
    if (prevotes.length - dissent.length > unl.length - quorum) {
      for (const { validator } of dissent) punctuality.noteDissent(validator)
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
