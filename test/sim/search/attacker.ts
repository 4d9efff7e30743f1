import type { ConsensusConfig, Hash, Proposal, PublicKey, Vote, VoteSet } from '../../../src/base/model/index.ts'
import type { LedgerTip } from '../../../src/consensus/close-ledger.ts'
import { SIGNATURE } from '../messages.ts'
import type { Core } from '../world.ts'
import { type Act, VARIANTS } from './moves.ts'
import { type Message, naming, proposalOf } from './validator.ts'

export interface Cast {
  code: Core
  config: ConsensusConfig
  quorum: number
  byzantine: readonly PublicKey[]
}

/** A ledger to vote for, or nil, and the round of that vote. */
interface Target {
  hash: Hash | null
  round: number
}

/** What the Byzantine validators know about one seq, and the messages that they can make of it without forging. */
export class Attacker {
  readonly #cast: Cast
  readonly #tip: LedgerTip
  readonly #honestProposals: Proposal[] = []
  /** Every proposal that exists, since the attacker sees all messages. */
  readonly proposals = new Map<Hash, Proposal>()
  readonly #contents = new Map<Hash, Hash[]>()
  /** The honest prevotes by round. */
  readonly #prevotes: Vote[][] = []
  readonly #candidates: Hash[] = []
  readonly #built = new Map<string, Hash>()
  #accused: PublicKey[] = []

  constructor(cast: Cast, tip: LedgerTip) {
    this.#cast = cast
    this.#tip = tip
  }

  /** Byzantine proposals will call as many of these validators slow as a proposal may. */
  accuse(validators: PublicKey[]): void {
    this.#accused = validators.slice(0, this.#cast.config.unl.length - this.#cast.quorum)
  }

  /** Takes note of an honest validator's new message. */
  see(message: Message): void {
    if (message.type === 'proposal') {
      this.#honestProposals.push(message.proposal)
      this.proposals.set(message.proposal.hash, message.proposal)
    } else if (message.type === 'candidate') {
      const { validator, round, hash, proposals } = message.candidate
      if (this.#coordinates(validator, round)) this.#candidates[round] = hash
      this.#contents.set(hash, proposals)
    } else if (message.vote.kind === 'prevote') {
      const { round, hash, proposals } = message.vote
      this.#prevotes[round] = [...this.prevotesIn(round), message.vote]
      if (hash !== null) this.#contents.set(hash, proposals)
    }
  }

  prevotesIn(round: number): readonly Vote[] {
    return this.#prevotes[round] ?? []
  }

  /** The newest quorum of prevotes that the attacker can complete for each ledger, newest first. */
  provable(untilRound: number): VoteSet[] {
    const sets: VoteSet[] = []
    for (let round = untilRound; round >= 0 && sets.length < 2; round--) {
      const [hash] = this.#ranked(round)
      const set = hash === undefined || sets[0]?.hash === hash ? null : this.quorumFor(hash, round)
      if (set !== null) sets.push(set)
    }
    return sets
  }

  /** The messages with which the Byzantine validators carry out `act` of `round` towards `to`. */
  messagesFor(act: Act, round: number, to: PublicKey): Message[] {
    const senders = this.#cast.byzantine.filter((_, index) => (act.senders >> index) & 1)
    const { kind } = act
    if (kind === 'proposal') {
      return senders.map((validator) => ({ type: 'proposal', proposal: this.#propose(validator, act.variant) }))
    }
    if (kind === 'candidate') return senders.flatMap((validator) => this.#nominate(validator, act, round, to))
    const target = this.#targetOf(act, round, to)
    if (target === null) return []
    const { hash } = target
    const proposals = (act.isComplete && kind === 'prevote' && hash !== null && this.#contents.get(hash)) || []
    const vote = {
      seq: this.#tip.seq + (act.isEarly ? 2 : 1),
      round: target.round + act.ahead,
      kind,
      hash,
      proposals
    }
    return senders.map((validator) => ({ type: 'vote', vote: { ...vote, validator, signature: SIGNATURE } }))
  }

  #nominate(validator: PublicKey, act: Act, during: number, to: PublicKey): Message[] {
    const seq = this.#tip.seq + 1
    const round = during + act.ahead
    if (round === 0) return []
    const hash = this.#targetOf(act, round - 1, to)?.hash ?? this.#build(act.variant)
    if (hash === null) return []
    const prevotes = (act.isComplete && this.provable(round - 1).find((set) => set.hash === hash)) || null
    const proposals = this.#contents.get(hash) ?? []
    if (this.#coordinates(validator, round)) this.#candidates[round] = hash
    return [{ type: 'candidate', candidate: { validator, seq, round, hash, proposals, prevotes } }]
  }

  #coordinates(validator: PublicKey, round: number): boolean {
    const { unl } = this.#cast.config
    return validator === unl[(this.#tip.seq + 1 + round) % unl.length]
  }

  #targetOf({ value, variant }: Act, round: number, to: PublicKey): Target | null {
    if (value === 'proven' || value === 'proven before') return this.provable(round)[value === 'proven' ? 0 : 1] ?? null
    if (value === 'nil') return { hash: null, round }
    if (value === 'other') return { hash: this.#build(variant), round }
    const hash =
      value === 'own'
        ? this.prevotesIn(round).find(({ validator }) => validator === to)?.hash
        : this.#ranked(round)[value === 'leading' ? 0 : 1]
    return { hash: hash ?? this.#candidates[round] ?? this.#build(variant), round }
  }

  /** The ledgers that honest validators have prevoted for, the most frequent first. */
  #ranked(round: number): Hash[] {
    const counts = new Map<Hash, number>()
    for (const { hash } of this.prevotesIn(round)) if (hash !== null) counts.set(hash, (counts.get(hash) ?? 0) + 1)
    return [...counts].sort((a, b) => b[1] - a[1]).map(([hash]) => hash)
  }

  /** Null unless the Byzantine prevotes complete a quorum. */
  quorumFor(hash: Hash, round: number): VoteSet | null {
    const { byzantine, quorum } = this.#cast
    const honest = this.prevotesIn(round).filter((vote) => vote.hash === hash)
    const signers = [...byzantine, ...honest.map(({ validator }) => validator)].slice(0, quorum).sort()
    if (signers.length < quorum) return null
    const signatures = signers.map((validator) => ({ validator, signature: SIGNATURE }))
    return { seq: this.#tip.seq + 1, round, hash, signatures }
  }

  #propose(validator: PublicKey, variant: number): Proposal {
    const proposal = { ...proposalOf(validator, this.#tip, variant), ...naming(this.#accused) }
    this.proposals.set(proposal.hash, proposal)
    return proposal
  }

  /** Builds a ledger with the Byzantine proposals of `variant`. The last variant takes no more than a quorum. */
  #build(variant: number): Hash | null {
    const { code, config, quorum, byzantine } = this.#cast
    const key = `${variant} ${this.#honestProposals.length}`
    const known = this.#built.get(key)
    if (known !== undefined) return known
    const all = [...byzantine.map((validator) => this.#propose(validator, variant)), ...this.#honestProposals]
    if (all.length < quorum) return null
    const { hash, header } = code.closeLedger(this.#tip, variant === VARIANTS - 1 ? all.slice(0, quorum) : all, config)
    this.#contents.set(hash, header.proposals)
    this.#built.set(key, hash)
    return hash
  }
}
