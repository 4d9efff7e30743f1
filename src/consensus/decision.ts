/**
 * One instance of consensus: the rounds, votes and lock that decide a single ledger.
 *
 * It follows algorithm 1 of "The latest gossip on BFT consensus" (Tendermint), with these differences:
 * - Round 0 has no leader. Each validator builds a ledger from the proposals that it holds, and prevotes for it.
 * - From round 1 on, a coordinator names the ledger in a candidate. The others nominate their valid values to it first.
 * - The prevotes of all validators in round 0 can close a ledger without precommits. Such a prevote is a pledge, which
 *   binds like a lock until enough validators dissent (see unanimity.ts and dissent.ts).
 *
 * The valid value is the ledger of the newest quorum of prevotes that this validator knows. A null hash is a vote for
 * nil. `Consensus` adds the messages as they arrive, and then applies the rules until none of them fires.
 * protocols/consensus.md has the proofs.
 */

import type { Candidate, ConsensusConfig, Hash, Proposal, PublicKey, Vote, VoteKind } from '../base/model/index.ts'
import { CandidateBook } from './candidates.ts'
import type { LedgerTip } from './close-ledger.ts'
import { type Closed, Closing } from './closing.ts'
import { ContentFinder } from './content-finder.ts'
import { Coordination } from './coordination.ts'
import { Dissent } from './dissent.ts'
import type { ConsensusEffect, Journaled, Lock, Timeouts, TimerKind } from './events.ts'
import type { ReleaseEvidence } from './invariants.ts'
import { type Content, ProposalBook } from './proposal-book.ts'
import { RollCall } from './roll-call.ts'
import type { RoundTimeouts } from './round-timeouts.ts'
import type { SlowValidatorDetector } from './slow-validator-detector.ts'
import type { Timers } from './timers.ts'
import { type Tally, VoteBook } from './vote-book.ts'

export interface DecisionOptions {
  self: PublicKey
  config: ConsensusConfig
  /** The validators, sorted. */
  unl: readonly PublicKey[]
  quorum: number
  /** The wire version in force. */
  wire: number
  /** False for an observer and for an abstaining validator, which both follow without voting. */
  mayVote: boolean
  /** The last closed ledger. */
  tip: () => LedgerTip
  slowValidators: SlowValidatorDetector
  /** This validator's messages for this seq from before a restart. */
  journaled: Journaled | null
  roundTimeouts: RoundTimeouts
  timers: Timers
  emit: (effect: ConsensusEffect) => void
}

type Step = 'propose' | 'prevote' | 'precommit'

/** No node skips beyond this round, which leaves half of the encodable rounds for further progress. */
const SKIP_MAX = 2 ** 31
/** The last prevotes are awaited for this share of `prevoteMs`. A precommit that comes too soon only costs messages. */
const UNANIMITY_WAIT = 0.1

/** Line numbers in the comments are those of algorithm 1. */
export class Decision {
  readonly rollCall: RollCall
  readonly #options: DecisionOptions
  readonly #seq: number
  readonly #quorum: number
  readonly #timeouts: Timeouts
  readonly #timers: Timers
  readonly #emit: (effect: ConsensusEffect) => void
  readonly #proposals: ProposalBook
  readonly #contents: ContentFinder
  readonly #candidates: CandidateBook
  readonly #votes = new VoteBook()
  readonly #coordination: Coordination
  readonly #closing: Closing
  /** Own votes of this round, and after a restart those of earlier ones. A round has at most one vote of each kind. */
  readonly #voted = new Map<string, Hash | null>()
  readonly #dissent: Dissent
  /** It never falls, and after a restart it resumes at the round of the last journaled vote. */
  #round = 0
  /** Within a round it only advances: 'propose', then 'prevote', then 'precommit'. It names the last vote cast. */
  #step: Step = 'propose'
  /**
   * The ledger of the last precommit that was not nil, or else the pledge. This validator prevotes for no other ledger,
   * unless a candidate shows a quorum of prevotes for it that is no older than the lock. Only a pledge is ever cleared.
   */
  #lock: Lock | null = null
  /** The valid value. It has a quorum of prevotes from this round or an earlier one, and its content is held. */
  #valid: Lock | null = null
  /** A process signs at most one candidate in a round. */
  #candidateMade = false

  constructor(options: DecisionOptions) {
    const { tip, config, unl, quorum, timers, emit } = options
    const { timeouts } = options.roundTimeouts
    this.#options = options
    this.#seq = tip().seq + 1
    this.#quorum = quorum
    this.#timeouts = timeouts
    this.#timers = timers
    this.#emit = emit
    const { resendMs } = timeouts
    const proposals = new ProposalBook(tip, config)
    this.#proposals = proposals
    this.#contents = new ContentFinder({ seq: this.#seq, validators: unl.length, proposals, timers, resendMs, emit })
    this.#candidates = new CandidateBook(this.#seq, unl, quorum)
    const books = { proposals, votes: this.#votes, candidates: this.#candidates, contents: this.#contents }
    const parts = { seq: this.#seq, ...options, ...books }
    this.rollCall = new RollCall(parts)
    this.#coordination = new Coordination(parts)
    this.#closing = new Closing(parts)
    this.#dissent = new Dissent(unl.length, quorum)
    if (options.journaled !== null) this.#restore(options.journaled)
  }

  get round(): number {
    return this.#round
  }

  /** The validators that a quorum is waiting for in round 0. */
  get late(): PublicKey[] {
    return this.#round === 0 ? this.rollCall.late(this.#step) : []
  }

  /** True once this node has cast a vote, or would have as a validator. */
  get hasVoted(): boolean {
    return this.#round > 0 || this.#step !== 'propose'
  }

  /** True if this round's quorum of prevotes has been acted on, and further prevotes cannot close its ledger. */
  hasPrevoteQuorum(round: number): boolean {
    return this.#valid?.round === round && !(round === 0 && this.#closing.mayBeUnanimous(this.#valid))
  }

  needsProposal(hash: Hash): boolean {
    return this.#proposals.needs(hash)
  }

  /** Lets `Invariants` verify a prevote that goes against the lock or the pledge. */
  releaseEvidence(round: number): ReleaseEvidence {
    return { prevotes: this.#candidates.at(round)?.prevotes ?? null, dissenters: this.#dissent.dissenters }
  }

  // Messages for this seq, signed by members of the UNL

  addProposal(proposal: Proposal): void {
    const outcome = this.#proposals.add(proposal)
    if (typeof outcome !== 'object') return
    this.#options.slowValidators.noteFault(proposal.validator)
    this.#emit({ type: 'evidence', first: outcome.contradicts, second: proposal })
  }

  addVote(vote: Vote): void {
    // A copy of a counted vote may bring the hint that another copy had lost on its way.
    const counts = this.#votes.add(vote, this.#round) || this.#votes.hashOf(vote) === vote.hash
    if (counts && vote.kind === 'prevote' && vote.hash !== null) {
      this.#contents.noteHint(vote.hash, vote.validator, vote.proposals, vote.round)
    }
  }

  addCandidate(candidate: Candidate): void {
    const { validator, round, hash, proposals } = candidate
    if (!this.#candidates.isInOrder(candidate)) return
    this.#votes.see(validator, round)
    if (this.#candidates.add(candidate, this.#round)) {
      this.#contents.noteHint(hash, validator, proposals, round)
    }
  }

  endTimer(kind: TimerKind, round: number): void {
    if (kind === 'resend') this.#resend()
    else if (round !== this.#round) return
    else if (kind === 'prevote') {
      // Lines 61-64: no quorum for one value in time.
      if (this.#step === 'prevote') this.#vote('precommit', null)
    } else if (kind === 'precommit')
      this.#enterRound(this.#round + 1) // Lines 65-67
    else this.#timers.noteExpired(kind)
  }

  // Rules

  skipRounds(): void {
    // Lines 55-56: at least one of this many validators is honest and up.
    const reached = Math.min(SKIP_MAX, this.#votes.roundReachedBy(this.#options.unl.length - this.#quorum + 1))
    if (reached > this.#round) this.#enterRound(reached)
  }

  /** Casts the votes that are due. @returns the closed ledger, which ends this decision, or null */
  decide(): Closed | null {
    this.#tryRelease()
    this.#tryCandidate()
    this.#tryPrevote()
    this.#tryPrecommit()
    return this.#closing.find()
  }

  /** Moves on when the precommits of this round cannot close a ledger any more; else sets their timer. */
  leaveLostRound(): boolean {
    const { leader, most, total, gone } = this.#votes.tally(this.#round, 'precommit')
    if (total + gone < this.#quorum) return false
    if ((leader === null && most >= this.#quorum) || this.#isHopeless(most, total)) {
      this.#enterRound(this.#round + 1)
      return true
    }
    if (leader === null || most < this.#quorum) this.#awaitVotes('precommit') // Lines 47-48
    return false
  }

  // Closing by the prevotes of all

  /** The ledger of this validator's pledge; null without one, and once a lock has replaced it. */
  get #pledged(): Hash | null {
    return this.#lock !== null && this.#lock.prevotes === null ? this.#lock.ledger.hash : null
  }

  #pledge(hash: Hash): void {
    const content = this.#proposals.content(hash)
    if (content === undefined || !this.#closing.mayBeUnanimous(content)) return
    this.#lock = { round: 0, ledger: content.ledger, proposals: content.proposals, prevotes: null }
  }

  #tryRelease(): void {
    const pledged = this.#pledged
    if (pledged === null) return
    if (this.#dissent.releases(pledged, this.#votes, this.#round, this.#proposals.equivocators)) this.#lock = null
  }

  /** True while a precommit may still prove needless. */
  #awaitsUnanimity({ most, total }: Tally): boolean {
    if (this.#round > 0 || this.#pledged === null || most < total) return false
    if (this.rollCall.lacksSlow(0, 'prevote', 'some')) return false
    return !this.#timers.hasWaited('unanimity', UNANIMITY_WAIT * this.#timeouts.prevoteMs)
  }

  // Candidates and prevotes

  /**
   * The coordinator proposes its valid value, or its pledge, or else a ledger of the proposals that it holds (lines
   * 14-19). Another validator nominates its valid value, because it may be the only one that has seen that quorum.
   */
  #tryCandidate(): void {
    const { self, mayVote } = this.#options
    if (this.#round === 0 || this.#candidateMade || !mayVote || this.#valid?.round === this.#round) return
    if (this.#candidates.coordinator(this.#round) === self) {
      this.#valid = this.#coordination.findNewest(this.#round, this.#valid)
      if (this.#coordination.awaitsNominations(this.#round, this.#valid)) return
    } else if (this.#valid === null) return
    const bound = this.#valid ?? this.#lock
    // A quorum of all also needs a validator that equivocated because it forgot its first proposal.
    const content = bound ?? this.#build(this.#proposals.held()) ?? this.#build(this.#proposals.firsts())
    if (content === null) return
    this.#candidateMade = true
    this.#emit({
      type: 'candidate',
      seq: this.#seq,
      round: this.#round,
      hash: content.ledger.hash,
      proposals: content.ledger.header.proposals,
      prevotes: this.#valid?.prevotes ?? null,
      unl: this.#options.unl
    })
  }

  #build(proposals: Proposal[]): Content | null {
    return proposals.length >= this.#quorum ? this.#proposals.build(proposals) : null
  }

  #tryPrevote(): void {
    if (this.#step !== 'propose') return
    const tally = this.#votes.tally(this.#round, 'prevote')
    const { leader, most } = tally
    // A quorum has voted already, so waiting is pointless, unless the candidate has yet to release this node's lock.
    const isDecided = leader !== null && most >= this.#quorum && (this.#lock?.ledger.hash ?? leader) === leader
    if (isDecided && this.#contents.find(leader)) this.#prevoteIfAllowed(leader, -1)
    else if (this.#round === 0) this.#tryLeaderlessPrevote(tally)
    // No candidate can get a quorum any more.
    else if (leader === null && most > this.#options.unl.length - this.#quorum) this.#vote('prevote', null)
    else this.#tryPrevoteCandidate()
  }

  /** Lines 22-33. A candidate's prevotes were checked on arrival, and the caller has verified their signatures. */
  #tryPrevoteCandidate(): void {
    const candidate = this.#candidates.at(this.#round)
    if (candidate && this.#contents.find(candidate.hash)) {
      this.#prevoteIfAllowed(candidate.hash, candidate.prevotes?.round ?? -1)
    } else if (!this.#coordination.awaitsCandidate(this.#round)) this.#vote('prevote', null)
  }

  #prevoteIfAllowed(hash: Hash, validRound: number): void {
    const free = this.#lock === null || this.#lock.ledger.hash === hash
    const unlocked = this.#lock !== null && validRound >= this.#lock.round && validRound < this.#round
    if (free && this.#round === 0) this.#pledge(hash)
    this.#vote('prevote', free || unlocked ? hash : null)
  }

  /** Round 0 has no leader. Each validator prevotes for its selection of proposals once the awaited ones are in. */
  #tryLeaderlessPrevote({ leader, most }: Tally): void {
    const selection = this.rollCall.select()
    if (selection === null) return
    const isTime = this.#timers.hasWaited('propose', this.#timeouts.proposeMs)
    const awaited = isTime ? [] : selection.awaited
    const content = awaited.length === 0 ? this.#build(selection.proposals) : null
    if (awaited.some((validator) => !this.#options.slowValidators.isOverdue(validator))) return
    // No other ledger than the leader can get a quorum any more, so it is worth fetching its proposals.
    if (leader !== null && most > this.#options.unl.length - this.#quorum) {
      if (this.#contents.find(leader)) this.#prevoteIfAllowed(leader, -1)
      if (this.#step !== 'propose' || !isTime) return
    }
    if (content !== null) this.#prevoteIfAllowed(content.ledger.hash, -1)
    // Too many validators have equivocated. A later coordinator can pick one proposal of each.
    else if (isTime) this.#vote('prevote', null)
  }

  // Precommits

  #tryPrecommit(): void {
    if (this.#step === 'propose') return
    const tally = this.#votes.tally(this.#round, 'prevote')
    const { leader, most, total, gone } = tally
    if (most >= this.#quorum && this.#awaitsUnanimity(tally)) return
    if (most >= this.#quorum) {
      if (leader !== null)
        this.#lockOn(leader) // Lines 36-43
      else if (this.#step === 'prevote') this.#vote('precommit', null) // Lines 44-46
      return
    }
    // A validator in a later round may never resend this vote, so it counts too. The others would otherwise wait
    // forever.
    if (this.#step !== 'prevote' || total + gone < this.#quorum) return
    if (this.#isHopeless(most, total)) this.#vote('precommit', null)
    else this.#awaitVotes('prevote') // Lines 34-35
  }

  #lockOn(hash: Hash): void {
    if (this.#valid?.round === this.#round) return
    const content = this.#contents.find(hash)
    if (content === undefined) {
      this.#timers.set('prevote', this.#options.roundTimeouts.fullMs('prevoteMs', this.#round))
      return
    }
    const prevotes = this.#votes.voteSet(this.#seq, this.#round, 'prevote', hash)
    this.#valid = { round: this.#round, ledger: content.ledger, proposals: content.proposals, prevotes }
    if (this.#step !== 'prevote') return
    this.#lock = this.#valid
    this.#vote('precommit', hash)
  }

  /** True when the votes still out cannot make a quorum of the leading value. */
  #isHopeless(most: number, total: number): boolean {
    return most + this.#options.unl.length - total < this.#quorum
  }

  #awaitVotes(kind: VoteKind): void {
    const isForSlow = this.rollCall.lacksSlow(this.#round, kind, 'every')
    this.#timers.set(kind, this.#options.roundTimeouts.timeoutMs(`${kind}Ms`, this.#round, isForSlow))
  }

  // Helpers

  #vote(kind: VoteKind, hash: Hash | null): void {
    this.#step = kind
    if (!this.#options.mayVote) return
    const key = `${this.#round} ${kind}`
    if (this.#voted.has(key)) return
    this.#voted.set(key, hash)
    const lock = hash !== null && (kind === 'precommit' || this.#round === 0) ? this.#lock : null
    const content = hash === null ? undefined : this.#proposals.content(hash)
    const proposals = kind === 'prevote' ? (content?.ledger.header.proposals ?? []) : []
    const { unl } = this.#options
    this.#emit({ type: 'vote', seq: this.#seq, round: this.#round, kind, hash, proposals, lock, unl })
    this.#timers.set('resend', this.#timeouts.resendMs)
  }

  #resend(): void {
    this.#emit({ type: 'resend', seq: this.#seq, round: this.#round })
    this.#timers.setAgain('resend', this.#timeouts.resendMs)
    this.#contents.askAgain()
  }

  #enterRound(round: number): void {
    // This precommit tells the others that this validator has reached `round`. One that has locked nominates instead.
    this.#round = round - 1
    this.#vote('precommit', null)
    this.#round = round
    this.#step = 'propose'
    this.#candidateMade = false
    this.#votes.forget(round)
    this.#candidates.forget(round)
    this.#contents.enterRound(round)
    this.#timers.enterRound(round)
    // A round never returns, so its votes need no further guard against repeats.
    this.#voted.clear()
    const bound = [this.#valid, this.#lock].filter((content) => content !== null)
    this.#proposals.trim(this.#contents.named(), bound)
  }

  #restore(journaled: Journaled): void {
    for (const { round, kind, hash } of journaled.votes) {
      this.#voted.set(`${round} ${kind}`, hash)
      if (round > this.#round) this.#round = round
    }
    this.#timers.enterRound(this.#round)
    this.#contents.enterRound(this.#round)
    const last = (kind: VoteKind): boolean => this.#voted.has(`${this.#round} ${kind}`)
    this.#step = last('precommit') ? 'precommit' : last('prevote') ? 'prevote' : 'propose'
    this.#lock = journaled.lock
    this.#valid = journaled.lock?.prevotes ? journaled.lock : null
    if (journaled.lock !== null) this.#proposals.keep(journaled.lock)
    // Messages from before the restart may be lost, because all validators may have restarted.
    this.#resend()
  }
}
