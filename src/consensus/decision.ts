import { CandidateBook } from './candidates.js'
import type { LedgerTip } from './close-ledger.js'
import { ContentFinder } from './content-finder.js'
import type { ConsensusEffect, Journaled, Lock, Timeouts, TimerKind } from './events.js'
import { type Content, ProposalBook } from './proposal-book.js'
import { safeFaults } from './quorum.js'
import type { Timers } from './timers.js'
import type {
  Candidate,
  Certificate,
  ConsensusConfig,
  Hash,
  Ledger,
  Proposal,
  PublicKey,
  Vote,
  VoteKind
} from './types.js'
import { mayCloseUnanimously } from './unanimity.js'
import { type Tally, VoteBook } from './vote-book.js'

export interface DecisionOptions {
  self: PublicKey
  config: ConsensusConfig
  /** The validators, sorted. */
  unl: readonly PublicKey[]
  quorum: number
  /** The wire version in force. */
  wire: number
  /** False for an observer and for a silent validator, which both follow without voting. */
  speaks: boolean
  /** The last closed ledger. */
  tip: LedgerTip
  /** Validators that are waited for; may grow. */
  expected: ReadonlySet<PublicKey>
  /** This validator's messages for this seq from before a restart. */
  journaled: Journaled | null
  timeouts: Timeouts
  timers: Timers
  emit: (effect: ConsensusEffect) => void
}

type Step = 'propose' | 'prevote' | 'precommit'
type Closed = { ledger: Ledger; certificate: Certificate }

/** No node skips beyond this attempt, which leaves half of the encodable attempts for further progress. */
const SKIP_MAX = 2 ** 31
/** The last prevotes are awaited for this share of `prevoteMs`. A precommit that comes too soon only costs messages. */
const UNANIMITY_WAIT = 0.1

/** How one ledger is decided: the attempts, votes and lock of one seq. Line numbers are those of algorithm 1. */
export class Decision {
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
  /** Own votes of this attempt, and after a restart those of earlier ones. */
  readonly #voted = new Map<string, Hash | null>()
  /** The validators that have prevoted for other ledgers than the pledged one. */
  readonly #dissenters = new Set<PublicKey>()
  #attempt = 0
  #step: Step = 'propose'
  #lock: Lock | null = null
  #valid: Lock | null = null
  #candidateMade = false
  #proposeTimerOver = false
  #unanimityTimerOver = false

  constructor(options: DecisionOptions) {
    const { tip, config, unl, quorum, timeouts, timers, emit } = options
    this.#options = options
    this.#seq = tip.seq + 1
    this.#quorum = quorum
    this.#timeouts = timeouts
    this.#timers = timers
    this.#emit = emit
    const { resendMs } = timeouts
    const proposals = new ProposalBook(tip, config)
    this.#proposals = proposals
    this.#contents = new ContentFinder({ seq: this.#seq, validators: unl.length, proposals, timers, resendMs, emit })
    this.#candidates = new CandidateBook(this.#seq, unl, quorum)
    if (options.journaled !== null) this.#restore(options.journaled)
  }

  get attempt(): number {
    return this.#attempt
  }

  /** True if this attempt's quorum of prevotes has been acted on, and further prevotes cannot close its ledger. */
  hasPrevoteQuorum(attempt: number): boolean {
    return this.#valid?.attempt === attempt && !(attempt === 0 && this.#mayBeUnanimous(this.#valid))
  }

  // Messages for this seq, signed by members of the UNL

  addProposal(proposal: Proposal): void {
    const outcome = this.#proposals.add(proposal)
    if (typeof outcome === 'object') this.#emit({ type: 'evidence', first: outcome.contradicts, second: proposal })
  }

  addVote(vote: Vote): void {
    // A copy of a counted vote may bring the hint that another copy had lost on its way.
    const counts = this.#votes.add(vote, this.#attempt) || this.#votes.hashOf(vote) === vote.hash
    if (counts && vote.kind === 'prevote' && vote.hash !== null) {
      this.#contents.noteHint(vote.hash, vote.validator, vote.proposals, this.#attempt)
    }
  }

  addCandidate(candidate: Candidate): void {
    const { validator, attempt, hash, proposals } = candidate
    if (!this.#candidates.isInOrder(candidate)) return
    this.#votes.see(validator, attempt)
    if (this.#candidates.add(candidate, this.#attempt)) {
      this.#contents.noteHint(hash, validator, proposals, this.#attempt)
    }
  }

  endTimer(kind: TimerKind, attempt: number): void {
    if (kind === 'resend') this.#resend()
    else if (attempt !== this.#attempt) return
    else if (kind === 'propose') this.#proposeTimerOver = true
    else if (kind === 'unanimity') this.#unanimityTimerOver = true
    else if (kind === 'prevote') {
      // Lines 61-64: no quorum for one value in time.
      if (this.#step === 'prevote') this.#vote('precommit', null)
    } else if (kind === 'precommit') this.#enterAttempt(this.#attempt + 1) // Lines 65-67
  }

  // Rules

  skipAttempts(): void {
    // Lines 55-56: at least one of this many validators is honest and up.
    const reached = Math.min(SKIP_MAX, this.#votes.attemptReachedBy(this.#options.unl.length - this.#quorum + 1))
    if (reached > this.#attempt) this.#enterAttempt(reached)
  }

  /** Casts the votes that are due. @returns the closed ledger, which ends this decision, or null */
  decide(): Closed | null {
    this.#tryRelease()
    this.#tryCandidate()
    this.#tryPrevote()
    this.#tryPrecommit()
    return this.#findUnanimous() ?? this.#findClosed()
  }

  /** Moves on when the precommits of this attempt cannot close a ledger any more; else sets their timer. */
  leaveLostAttempt(): boolean {
    const { leader, most, total, gone } = this.#votes.tally(this.#attempt, 'precommit')
    if (total + gone < this.#quorum) return false
    if ((leader === null && most >= this.#quorum) || this.#isHopeless(most, total)) {
      this.#enterAttempt(this.#attempt + 1)
      return true
    }
    if (leader === null || most < this.#quorum) {
      this.#timers.set('precommit', this.#delayMs(this.#timeouts.precommitMs)) // Lines 47-48
    }
    return false
  }

  // Closing by the prevotes of all

  /** The ledger of this validator's pledge; null without one, and once a lock has replaced it. */
  get #pledged(): Hash | null {
    return this.#lock !== null && this.#lock.prevotes === null ? this.#lock.ledger.hash : null
  }

  #mayBeUnanimous({ ledger }: Content): boolean {
    return mayCloseUnanimously(ledger.header, this.#options.config, this.#options.wire)
  }

  #pledge(hash: Hash): void {
    const content = this.#proposals.content(hash)
    if (content === undefined || !this.#mayBeUnanimous(content)) return
    this.#lock = { attempt: 0, ledger: content.ledger, proposals: content.proposals, prevotes: null }
  }

  /** An honest dissenter shows that the pledged ledger cannot have closed unanimously. */
  #tryRelease(): void {
    const pledged = this.#pledged
    if (pledged === null) return
    for (const attempt of this.#votes.attempts()) {
      // Only earlier attempts count, so that the votes show who broke a pledge first.
      if (attempt >= this.#attempt) break
      for (const { validator, hash } of this.#votes.votes(attempt, 'prevote')) {
        if (hash !== null && hash !== pledged) this.#dissenters.add(validator)
      }
    }
    const liarsMax = safeFaults(this.#options.unl.length, this.#quorum)
    if (this.#dissenters.size > liarsMax) this.#lock = null
  }

  /** True while a precommit may still prove needless. */
  #awaitsUnanimity({ most, total }: Tally): boolean {
    if (this.#attempt > 0 || this.#pledged === null || most < total || this.#unanimityTimerOver) return false
    this.#timers.set('unanimity', UNANIMITY_WAIT * this.#timeouts.prevoteMs)
    return true
  }

  #findUnanimous(): Closed | null {
    const { leader, most } = this.#votes.tally(0, 'prevote')
    if (leader === null || most < this.#options.unl.length) return null
    const content = this.#contents.find(leader)
    if (content === undefined || !this.#mayBeUnanimous(content)) return null
    const prevotes = this.#votes.voteSet(this.#seq, 0, 'prevote', leader)
    return { ledger: content.ledger, certificate: { ...prevotes, isUnanimous: true } }
  }

  // Candidates and prevotes

  /** The coordinator proposes its valid value, or its pledge, or else a ledger of the proposals that it holds (lines 14-19). */
  #tryCandidate(): void {
    const { self, speaks } = this.#options
    if (this.#attempt === 0 || this.#candidates.coordinator(this.#attempt) !== self) return
    if (this.#candidateMade || !speaks) return
    const bound = this.#valid ?? this.#lock
    // A quorum of all also needs a validator that equivocated because it forgot its first proposal.
    const content = bound ?? this.#build(this.#proposals.held()) ?? this.#build(this.#proposals.firsts())
    if (content === null) return
    this.#candidateMade = true
    this.#emit({
      type: 'candidate',
      seq: this.#seq,
      attempt: this.#attempt,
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
    const { leader, most } = this.#votes.tally(this.#attempt, 'prevote')
    // A quorum has voted already, so waiting is pointless.
    if (leader !== null && most >= this.#quorum && this.#contents.find(leader)) this.#prevoteIfAllowed(leader, -1)
    else if (this.#attempt === 0) this.#tryLeaderlessPrevote()
    else this.#tryPrevoteCandidate()
  }

  /** Lines 22-33. A candidate's prevotes were checked on arrival, and the caller has verified their signatures. */
  #tryPrevoteCandidate(): void {
    const candidate = this.#candidates.at(this.#attempt)
    if (candidate && this.#contents.find(candidate.hash)) {
      this.#prevoteIfAllowed(candidate.hash, candidate.prevotes?.attempt ?? -1)
      return
    }
    this.#timers.set('propose', this.#delayMs(this.#timeouts.proposeMs))
    if (this.#proposeTimerOver) this.#vote('prevote', null)
  }

  #prevoteIfAllowed(hash: Hash, validAttempt: number): void {
    const free = this.#lock === null || this.#lock.ledger.hash === hash
    const unlocked = this.#lock !== null && validAttempt >= this.#lock.attempt && validAttempt < this.#attempt
    if (free && this.#attempt === 0) this.#pledge(hash)
    this.#vote('prevote', free || unlocked ? hash : null)
  }

  /** Attempt 0 has no leader. Each validator prevotes for its own set of proposals once all expected proposals are in. */
  #tryLeaderlessPrevote(): void {
    const content = this.#buildHeldIfComplete()
    if (content !== null) this.#prevoteIfAllowed(content.ledger.hash, -1)
    // Too many validators have equivocated. A later coordinator can pick one proposal of each.
    else if (this.#proposeTimerOver) this.#vote('prevote', null)
  }

  #buildHeldIfComplete(): Content | null {
    if (this.#proposals.proposers().length < this.#quorum) return null
    this.#timers.set('propose', this.#timeouts.proposeMs)
    const missing = [...this.#options.expected].some((validator) => !this.#proposals.has(validator))
    return missing && !this.#proposeTimerOver ? null : this.#build(this.#proposals.held())
  }

  // Precommits

  #tryPrecommit(): void {
    if (this.#step === 'propose') return
    const tally = this.#votes.tally(this.#attempt, 'prevote')
    const { leader, most, total, gone } = tally
    if (most >= this.#quorum && this.#awaitsUnanimity(tally)) return
    if (most >= this.#quorum) {
      if (leader !== null)
        this.#lockOn(leader) // Lines 36-43
      else if (this.#step === 'prevote') this.#vote('precommit', null) // Lines 44-46
      return
    }
    // A validator in a later attempt may never resend this vote, so it counts too. The others would otherwise wait
    // forever.
    if (this.#step !== 'prevote' || total + gone < this.#quorum) return
    if (this.#isHopeless(most, total)) this.#vote('precommit', null)
    else this.#timers.set('prevote', this.#delayMs(this.#timeouts.prevoteMs)) // Lines 34-35
  }

  #lockOn(hash: Hash): void {
    if (this.#valid?.attempt === this.#attempt) return
    const content = this.#contents.find(hash)
    if (content === undefined) {
      this.#timers.set('prevote', this.#delayMs(this.#timeouts.prevoteMs))
      return
    }
    const prevotes = this.#votes.voteSet(this.#seq, this.#attempt, 'prevote', hash)
    this.#valid = { attempt: this.#attempt, ledger: content.ledger, proposals: content.proposals, prevotes }
    if (this.#step !== 'prevote') return
    this.#lock = this.#valid
    this.#vote('precommit', hash)
  }

  /** True when the votes still out cannot make a quorum of the leading value. */
  #isHopeless(most: number, total: number): boolean {
    return most + this.#options.unl.length - total < this.#quorum
  }

  #findClosed(): Closed | null {
    for (const attempt of this.#votes.attempts()) {
      const { leader, most } = this.#votes.tally(attempt, 'precommit')
      if (leader === null || most < this.#quorum) continue
      const content = this.#contents.find(leader)
      if (content === undefined) continue
      return { ledger: content.ledger, certificate: this.#votes.voteSet(this.#seq, attempt, 'precommit', leader) }
    }
    return null
  }

  // Helpers

  #vote(kind: VoteKind, hash: Hash | null): void {
    this.#step = kind
    if (!this.#options.speaks) return
    const key = `${this.#attempt} ${kind}`
    if (this.#voted.has(key)) return
    this.#voted.set(key, hash)
    const lock = hash !== null && (kind === 'precommit' || this.#attempt === 0) ? this.#lock : null
    const content = hash === null ? undefined : this.#proposals.content(hash)
    const proposals = kind === 'prevote' ? (content?.ledger.header.proposals ?? []) : []
    const { unl } = this.#options
    this.#emit({ type: 'vote', seq: this.#seq, attempt: this.#attempt, kind, hash, proposals, lock, unl })
    this.#timers.set('resend', this.#timeouts.resendMs)
  }

  #resend(): void {
    this.#emit({ type: 'resend', seq: this.#seq, attempt: this.#attempt })
    this.#timers.setAgain('resend', this.#timeouts.resendMs)
    this.#contents.askAgain()
  }

  #delayMs(baseMs: number): number {
    return Math.min(baseMs + this.#attempt * this.#timeouts.stepMs, this.#timeouts.maxMs)
  }

  #enterAttempt(attempt: number): void {
    this.#attempt = attempt
    this.#step = 'propose'
    this.#candidateMade = false
    this.#proposeTimerOver = false
    this.#votes.forget(attempt)
    this.#candidates.forget(attempt)
    this.#contents.forget(attempt)
    this.#timers.enterAttempt(attempt)
    // An attempt never returns, so its votes need no further guard against repeats.
    this.#voted.clear()
    this.#proposals.trim((hash) => this.#valid?.ledger.hash === hash || this.#lock?.ledger.hash === hash)
  }

  #restore(journaled: Journaled): void {
    for (const { attempt, kind, hash } of journaled.votes) {
      this.#voted.set(`${attempt} ${kind}`, hash)
      if (attempt > this.#attempt) this.#attempt = attempt
    }
    this.#timers.enterAttempt(this.#attempt)
    const last = (kind: VoteKind): boolean => this.#voted.has(`${this.#attempt} ${kind}`)
    this.#step = last('precommit') ? 'precommit' : last('prevote') ? 'prevote' : 'propose'
    this.#lock = journaled.lock
    this.#valid = journaled.lock?.prevotes ? journaled.lock : null
    if (journaled.lock !== null) this.#proposals.keep(journaled.lock)
    // Messages from before the restart may be lost, because all validators may have restarted.
    this.#resend()
  }
}
