import type { LedgerTip } from '../../../src/consensus/close-ledger.js'
import type { ConsensusConfig, Hash, Proposal, PublicKey, Vote, VoteSet } from '../../../src/model/index.js'
import { SIGNATURE } from '../messages.js'
import type { Core } from '../world.js'
import { type Act, VARIANTS } from './moves.js'
import { type Message, naming, proposalOf } from './validator.js'

export interface Cast {
  code: Core
  config: ConsensusConfig
  quorum: number
  byzantine: readonly PublicKey[]
}

/** A ledger to vote for, or nil, and the attempt of that vote. */
interface Target {
  hash: Hash | null
  attempt: number
}

/** What the Byzantine validators know about one seq, and the messages that they can make of it without forging. */
export class Attacker {
  readonly #cast: Cast
  readonly #tip: LedgerTip
  readonly #honestProposals: Proposal[] = []
  /** Every proposal that exists, since the attacker sees all messages. */
  readonly proposals = new Map<Hash, Proposal>()
  readonly #contents = new Map<Hash, Hash[]>()
  /** The honest prevotes by attempt. */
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
      const { validator, attempt, hash, proposals } = message.candidate
      if (this.#coordinates(validator, attempt)) this.#candidates[attempt] = hash
      this.#contents.set(hash, proposals)
    } else if (message.vote.kind === 'prevote') {
      const { attempt, hash, proposals } = message.vote
      this.#prevotes[attempt] = [...this.prevotesIn(attempt), message.vote]
      if (hash !== null) this.#contents.set(hash, proposals)
    }
  }

  prevotesIn(attempt: number): readonly Vote[] {
    return this.#prevotes[attempt] ?? []
  }

  /** The newest quorum of prevotes that the attacker can complete for each ledger, newest first. */
  provable(untilAttempt: number): VoteSet[] {
    const sets: VoteSet[] = []
    for (let attempt = untilAttempt; attempt >= 0 && sets.length < 2; attempt--) {
      const [hash] = this.#ranked(attempt)
      const set = hash === undefined || sets[0]?.hash === hash ? null : this.quorumFor(hash, attempt)
      if (set !== null) sets.push(set)
    }
    return sets
  }

  /** The messages with which the Byzantine validators carry out `act` of `attempt` towards `to`. */
  messagesFor(act: Act, attempt: number, to: PublicKey): Message[] {
    const senders = this.#cast.byzantine.filter((_, index) => (act.senders >> index) & 1)
    const { kind } = act
    if (kind === 'proposal') {
      return senders.map((validator) => ({ type: 'proposal', proposal: this.#propose(validator, act.variant) }))
    }
    if (kind === 'candidate') return senders.flatMap((validator) => this.#nominate(validator, act, attempt, to))
    const target = this.#targetOf(act, attempt, to)
    if (target === null) return []
    const { hash } = target
    const proposals = (act.isComplete && kind === 'prevote' && hash !== null && this.#contents.get(hash)) || []
    const vote = {
      seq: this.#tip.seq + (act.isEarly ? 2 : 1),
      attempt: target.attempt + act.ahead,
      kind,
      hash,
      proposals
    }
    return senders.map((validator) => ({ type: 'vote', vote: { ...vote, validator, signature: SIGNATURE } }))
  }

  #nominate(validator: PublicKey, act: Act, during: number, to: PublicKey): Message[] {
    const seq = this.#tip.seq + 1
    const attempt = during + act.ahead
    if (attempt === 0) return []
    const hash = this.#targetOf(act, attempt - 1, to)?.hash ?? this.#build(act.variant)
    if (hash === null) return []
    const prevotes = (act.isComplete && this.provable(attempt - 1).find((set) => set.hash === hash)) || null
    const proposals = this.#contents.get(hash) ?? []
    if (this.#coordinates(validator, attempt)) this.#candidates[attempt] = hash
    return [{ type: 'candidate', candidate: { validator, seq, attempt, hash, proposals, prevotes } }]
  }

  #coordinates(validator: PublicKey, attempt: number): boolean {
    const { unl } = this.#cast.config
    return validator === unl[(this.#tip.seq + 1 + attempt) % unl.length]
  }

  #targetOf({ value, variant }: Act, attempt: number, to: PublicKey): Target | null {
    if (value === 'proven' || value === 'proven before')
      return this.provable(attempt)[value === 'proven' ? 0 : 1] ?? null
    if (value === 'nil') return { hash: null, attempt }
    if (value === 'other') return { hash: this.#build(variant), attempt }
    const hash =
      value === 'own'
        ? this.prevotesIn(attempt).find(({ validator }) => validator === to)?.hash
        : this.#ranked(attempt)[value === 'leading' ? 0 : 1]
    return { hash: hash ?? this.#candidates[attempt] ?? this.#build(variant), attempt }
  }

  /** The ledgers that honest validators have prevoted for, the most frequent first. */
  #ranked(attempt: number): Hash[] {
    const counts = new Map<Hash, number>()
    for (const { hash } of this.prevotesIn(attempt)) if (hash !== null) counts.set(hash, (counts.get(hash) ?? 0) + 1)
    return [...counts].sort((a, b) => b[1] - a[1]).map(([hash]) => hash)
  }

  /** Null unless the Byzantine prevotes complete a quorum. */
  quorumFor(hash: Hash, attempt: number): VoteSet | null {
    const { byzantine, quorum } = this.#cast
    const honest = this.prevotesIn(attempt).filter((vote) => vote.hash === hash)
    const signers = [...byzantine, ...honest.map(({ validator }) => validator)].slice(0, quorum).sort()
    if (signers.length < quorum) return null
    const signatures = signers.map((validator) => ({ validator, signature: SIGNATURE }))
    return { seq: this.#tip.seq + 1, attempt, hash, signatures }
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
