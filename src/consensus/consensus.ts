import type {
  Attestation,
  Candidate,
  Certificate,
  ConsensusConfig,
  Hash,
  Ledger,
  Proposal,
  PublicKey,
  Vote
} from '../base/model/index.ts'
import { isBatch } from '../base/model/inputs/index.ts'
import { WIRE } from '../base/model/wire.ts'
import { wireNeededBy } from '../base/model/wire-needs.ts'
import { Abstention, type AbstentionReason } from './abstention.ts'
import { isCurrent } from './approvals.ts'
import { type LedgerTip, nextTip } from './close-ledger.ts'
import { Decision } from './decision.ts'
import { extendDedupLog, knowsLiveBatches } from './dedup-log.ts'
import { EarlyMessages } from './early.ts'
import {
  type ConsensusEffect,
  type ConsensusEvent,
  type ConsensusOptions,
  DEFAULT_TIMEOUTS,
  type Journaled,
  type Timeouts,
  type Timer
} from './events.ts'
import { Invariants } from './invariants.ts'
import { ProposalScheduler } from './proposal-scheduler.ts'
import { quorumOf } from './quorum.ts'
import { ResultTally } from './result-tally.ts'
import { RoundTimeouts } from './round-timeouts.ts'
import { SlowValidatorDetector } from './slow-validator-detector.ts'
import { Timers } from './timers.ts'

/**
 * The consensus core of one node: leaderless proposals in front of Tendermint's prevote, precommit and lock (Buchman,
 * Kwon, Milosevic, "The latest gossip on BFT consensus", arXiv 1807.04938, algorithm 1). Pure: `step` turns an event
 * into effects and reads no clock, no disk, no network and no randomness. A node counts its own proposal or vote only
 * when it comes back as an event, which the caller does after journaling it.
 *
 * A ledger is a block, its `seq` is its height, and the UNL is the set of validators. This class goes from ledger to
 * ledger; `Decision` decides one of them.
 */
export class Consensus {
  readonly #self: PublicKey
  readonly #baseTimeouts: Timeouts
  /** This validator's messages from before a restart, for the current seq or a later seq. */
  readonly #journaled: Journaled | null
  readonly #abstention: Abstention
  readonly #scheduler: ProposalScheduler
  readonly #emit = (effect: ConsensusEffect): void => {
    this.#invariants.check(effect)
    this.#effects.push(effect)
  }
  #effects: ConsensusEffect[] = []
  /** Every effect passes these checks before it is returned. They are replaced together with `#decision`. */
  #invariants!: Invariants
  /** It advances only to its own successor, and only with a certificate. */
  #tip: LedgerTip
  /** The config in force for the ledger being decided. The fields below derive from it. */
  #config: ConsensusConfig
  #unl: readonly PublicKey[] = []
  #members: ReadonlySet<PublicKey> = new Set()
  readonly #wireOf: (config: ConsensusConfig) => number
  #quorum = 0
  #timers: Timers
  #decision: Decision
  #results: ResultTally
  readonly #slowValidators: SlowValidatorDetector
  readonly #timeouts: RoundTimeouts
  #hasHeardProposal = false
  #early = new EarlyMessages()

  constructor(options: ConsensusOptions) {
    this.#wireOf = options.wireOf ?? (() => WIRE.newest)
    this.#self = options.self
    this.#config = options.config
    this.#baseTimeouts = options.timeouts ?? DEFAULT_TIMEOUTS
    this.#timeouts = new RoundTimeouts(this.#baseTimeouts)
    this.#slowValidators = new SlowValidatorDetector(options.self, options.tip.seq + 1)
    this.#adoptConfig(options.config)
    this.#journaled = options.journaled ?? null
    const latestMs = options.latestMs ?? Number.POSITIVE_INFINITY
    // A journal that begins with a later ledger hides the locks before it.
    const hidden: AbstentionReason = { cause: 'lock-unreadable', mayVoteFrom: this.#journaled?.seq ?? 0 }
    this.#abstention = new Abstention([...(options.abstentionReasons ?? []), hidden], latestMs, options.tip)
    this.#tip = options.tip
    this.#scheduler = new ProposalScheduler(this.#config, this.#tip.inputCount)
    this.#timers = new Timers(this.seq, this.#emit)
    this.#results = new ResultTally(this.#config)
    this.#decision = this.#beginDecision()
  }

  /** The ledger being decided. */
  get seq(): number {
    return this.#tip.seq + 1
  }
  get tip(): LedgerTip {
    return this.#tip
  }
  /** True if this round's quorum of prevotes has been acted on, so that further prevotes change nothing. */
  hasPrevoteQuorum(seq: number, round: number): boolean {
    return seq === this.seq && this.#decision.hasPrevoteQuorum(round)
  }
  /** False if the core has no use for this proposal. The caller may then drop it, and must not hand it over afterwards. */
  needsProposal(hash: Hash): boolean {
    return this.#decision.needsProposal(hash)
  }
  get round(): number {
    return this.#decision.round
  }
  /** The config in force for the ledger being decided. */
  get config(): ConsensusConfig {
    return this.#config
  }
  /** The validators of that config, sorted. */
  get unl(): readonly PublicKey[] {
    return this.#unl
  }
  get members(): ReadonlySet<PublicKey> {
    return this.#members
  }
  /** The wire version in force for the ledger being decided. */
  get wire(): number {
    return this.#wireOf(this.#config)
  }
  get quorum(): number {
    return this.#quorum
  }
  /** Why this validator must not vote on the ledger being decided; null when it may, and for an observer. */
  get abstention(): AbstentionReason | null {
    return this.isValidator ? this.#abstention.reasonAt(this.seq, this.#unl.length, this.#quorum) : null
  }
  /** What would make this node abstain in some UNL, even if it votes or observes now. */
  get abstentionCauses(): AbstentionReason['cause'][] {
    return this.#abstention.causesAt(this.seq)
  }
  /** The ledger that ended the abstention after a lost journal. It is 0 without a loss, and null while the abstention lasts. */
  get abstentionEndedBy(): number | null {
    return this.#abstention.endedBy
  }
  /** An upper bound on the ledgers that this validator has voted on. Null if it lost its journal and cannot tell. */
  get votedUntil(): number | null {
    return this.#abstention.boundVotes(Math.max(this.seq, this.#journaled?.seq ?? 0))
  }
  get isValidator(): boolean {
    return this.#members.has(this.#self)
  }

  /** True if the last ledger closed without this validator's proposal, so that the next may too. */
  get isLeftOut(): boolean {
    return this.#slowValidators.isLeftOut
  }
  /** The validators that are up but keep coming late, this one included. */
  get slowValidators(): PublicKey[] {
    return this.#slowValidators.reported
  }

  /** True once this node has voted on the ledger being decided. If a peer has closed it, the rest is due in `graceMs`. */
  get hasVoted(): boolean {
    return this.isValidator && this.#decision.hasVoted
  }
  get graceMs(): number {
    return this.#timeouts.graceMs
  }

  /** Returns the core's first effects. Call this once. @throws InvariantError as `step` does */
  start(): ConsensusEffect[] {
    this.#scheduler.setTimers(this.#timers)
    this.#progress()
    return this.#take()
  }

  /**
   * Returns the effects of `event`. Stale events, duplicates and events from outside the UNL are ignored.
   *
   * @throws InvariantError if the core is faulty. The caller must stop, and must not use this core again.
   */
  step(event: ConsensusEvent): ConsensusEffect[] {
    this.#apply(event)
    this.#progress()
    return this.#take()
  }

  #apply(event: ConsensusEvent): void {
    switch (event.type) {
      case 'executed':
        if (event.measures !== undefined) this.#timeouts.noteMeasures(event.measures)
        if (event.seq === this.#tip.seq) this.#scheduler.noteResult(event.result)
        break
      case 'inputs-waiting':
        this.#scheduler.noteInputs()
        break
      case 'proposal':
        this.#onProposal(event.proposal)
        break
      case 'attestation':
        this.#onAttestation(event.attestation)
        break
      case 'vote':
        this.#onVote(event.vote)
        break
      case 'announcement':
        this.#slowValidators.noteAnnouncement(event.validator, event.seq)
        break
      case 'late-vote':
        this.#slowValidators.noteVote(event.validator)
        break
      case 'candidate':
        this.#onCandidate(event.candidate)
        break
      case 'timer':
        this.#onTimer(event.timer)
        break
      case 'clock':
        this.#abstention.noteClock(event.latestMs)
        break
      case 'voted-until':
        if (event.validator !== this.#self) this.#abstention.noteVotedUntil(event.validator, event.seq)
        break
      case 'taken-records':
        this.#tip = { ...this.#tip, taken: extendDedupLog(this.#tip.taken, event.records) }
        break
      case 'certified':
        if (event.ledger.header.seq !== this.seq || event.ledger.header.prevHash !== this.#tip.hash) break
        this.#close(event.ledger, event.certificate, null)
    }
  }

  /** Applies the rules until none applies any more. */
  #progress(): void {
    let isSettled = false
    while (!isSettled) {
      this.#decision.skipRounds()
      this.#tryPropose()
      const closed = this.#decision.decide()
      if (closed === null) isSettled = !this.#decision.leaveLostRound()
      else {
        this.#invariants.checkClosed(closed)
        this.#close(closed.ledger, closed.certificate, this.#decision.rollCall.finish())
      }
    }
    if (!this.#timers.isSet('tick') && this.#findLate().length > 0) this.#timers.set('tick', this.#timeouts.tickMs)
  }

  /** The validators whose proposals, votes or attestations are missing, although those of a quorum have come. */
  #findLate(): PublicKey[] {
    const { counted } = this.#results
    const isAttested = this.#scheduler.awaitsAttestations && counted.size >= this.#quorum
    const late = isAttested ? this.#unl.filter((validator) => !counted.has(validator)) : this.#decision.late
    return late.filter((validator) => this.#slowValidators.isWatched(validator))
  }

  #onTick(): void {
    this.#timers.release('tick')
    for (const validator of this.#findLate()) this.#slowValidators.noteWait(validator)
  }

  #take(): ConsensusEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  #onProposal(proposal: Proposal): void {
    if (!this.#members.has(proposal.validator)) return
    if (this.#isEarly(proposal.seq, proposal.validator)) {
      if (proposal.seq === this.seq + 1) this.#early.keepProposal(proposal)
      return
    }
    if (proposal.seq !== this.seq || proposal.lcl !== this.#tip.hash) return
    const bytes = proposal.inputs.reduce((sum, { content }) => sum + content.length, 0)
    // An early proposal was checked under the previous config. Validators that get it later would refuse it.
    if (bytes > this.#config.ledgerInputBytes || wireNeededBy(proposal) > this.wire) return
    if (proposal.carried?.some((list) => this.wire < WIRE.approvalLists || !isCurrent(list, this.#tip, this.#config)))
      return
    // Without the live records, this node cannot tell which of the batches a ledger may take.
    if (!knowsLiveBatches(this.#tip) && proposal.inputs.some(isBatch)) return
    this.#slowValidators.noteProposal(proposal.validator, bytes)
    this.#hasHeardProposal = true
    this.#decision.addProposal(proposal)
    this.#countResult(proposal)
  }

  #onAttestation(attestation: Attestation): void {
    const { validator, seq, lcl } = attestation
    if (!this.#members.has(validator)) return
    if (this.#isEarly(seq, validator)) {
      if (seq === this.seq + 1) this.#early.keepAttestation(attestation)
    } else if (seq === this.seq && lcl === this.#tip.hash) this.#countResult(attestation)
  }

  #countResult({ validator, result }: Attestation): void {
    if (this.#results.add(validator, result)) this.#emit({ type: 'result-certain', seq: this.#tip.seq, result })
  }

  #onVote(vote: Vote): void {
    if (!this.#members.has(vote.validator)) return
    if (this.#isEarly(vote.seq, vote.validator)) {
      if (vote.seq === this.seq + 1) this.#early.keepVote(vote)
      return
    }
    this.#slowValidators.noteVote(vote.validator)
    if (vote.seq === this.seq) this.#decision.addVote(vote)
  }

  #onCandidate(candidate: Candidate): void {
    if (!this.#members.has(candidate.validator) || candidate.round < 1) return
    if (this.#isEarly(candidate.seq, candidate.validator)) {
      if (candidate.seq === this.seq + 1) this.#early.keepCandidate(candidate)
      return
    }
    if (candidate.seq === this.seq) this.#decision.addCandidate(candidate)
  }

  /** True if a message is for a later seq. It then also reports that this node may be behind. */
  #isEarly(seq: number, from: PublicKey): boolean {
    if (seq <= this.seq) return false
    this.#emit({ type: 'behind', seq, from })
    return true
  }

  #onTimer({ kind, seq, round }: Timer): void {
    if (seq !== this.seq) return
    if (kind === 'tick') this.#onTick()
    else if (kind === 'min-pace' || kind === 'idle-pace' || kind === 'attest' || kind === 'confirm')
      this.#scheduler.noteTimer(kind)
    else this.#decision.endTimer(kind, round)
  }

  #tryPropose(): void {
    if (!this.#scheduler.hasTurn || !this.#mayVote()) return
    // The answer to a signed input names the ledger that agrees on it, so an attestation would not do.
    const isWanted = this.#hasHeardProposal || this.#tip.hasSignedInputs
    const expected = this.#unl.filter((validator) => !this.#slowValidators.isSlow(validator))
    const outlook = this.wire < WIRE.attestations ? 'hopeless' : this.#results.outlook(expected)
    const turn = this.#scheduler.takeTurn(isWanted, outlook)
    if (turn === null) return
    const stated = { seq: this.seq, lcl: this.#tip.hash, result: turn.result }
    if (turn.type === 'propose') {
      const namesMax = this.wire < WIRE.slowValidators ? 0 : this.#unl.length - this.#quorum
      this.#emit({ type: 'propose', ...stated, slow: this.#slowValidators.slowest(namesMax) })
      this.#timers.set('resend', this.#timeouts.firstResendMs(this.#slowValidators.hasLaggard))
    } else {
      this.#emit({ type: 'attest', ...stated })
      this.#timers.set('attest', this.#timeouts.timeouts.proposeMs / 2)
      // Attestations are not resent. An observer that missed one answers with the next ledger, however long a round is.
      this.#timers.set('confirm', this.#baseTimeouts.resendMs)
    }
  }

  #mayVote(): boolean {
    return this.isValidator && this.abstention === null
  }

  /** @param proposers whose proposals came in time; null for a fetched ledger */
  #close(ledger: Ledger, certificate: Certificate, proposers: ReadonlySet<PublicKey> | null): void {
    this.#emit({ type: 'close', ledger, certificate })
    const own = this.#decision.rollCall.proposalOf(this.#self)
    const isIncluded = own !== undefined && ledger.header.proposals.includes(own.hash)
    this.#slowValidators.ledgerClosed(proposers, this.#mayVote() && !isIncluded)
    this.#tip = nextTip(this.#tip, ledger)
    this.#abstention.ledgerClosed(this.#tip, this.#members, this.#quorum)
    if (ledger.config !== null) this.#adoptConfig(ledger.config)
    this.#hasHeardProposal = false
    this.#timers = new Timers(this.seq, this.#emit)
    this.#scheduler.reset(this.#tip.inputCount, this.#config)
    this.#scheduler.setTimers(this.#timers)
    this.#results = new ResultTally(this.#config)
    this.#decision = this.#beginDecision()
    const early = this.#early
    this.#early = new EarlyMessages()
    for (const attestation of early.attestations()) this.#onAttestation(attestation)
    for (const proposal of early.proposals()) this.#onProposal(proposal)
    for (const vote of early.votes()) this.#onVote(vote)
    for (const candidate of early.candidates()) this.#onCandidate(candidate)
  }

  #adoptConfig(config: ConsensusConfig): void {
    this.#config = config
    this.#unl = [...config.unl].sort()
    this.#members = new Set(this.#unl)
    this.#slowValidators.setValidators(this.#unl)
    this.#quorum = quorumOf(this.#unl.length, config.threshold)
    this.#timeouts.setValidators(this.#unl.length)
  }

  #beginDecision(): Decision {
    const journaled = this.#journaled?.seq === this.seq ? this.#journaled : null
    if (journaled !== null && journaled.proposal !== null) this.#scheduler.noteProposal()
    if (journaled?.attested !== undefined) this.#scheduler.noteAttested(journaled.attested)
    this.#invariants = new Invariants({
      self: this.#self,
      tip: this.#tip,
      config: this.#config,
      wire: this.wire,
      journaled,
      isAbstaining: () => this.abstention !== null,
      releaseEvidence: (round) => this.#decision.releaseEvidence(round)
    })
    return new Decision({
      self: this.#self,
      config: this.#config,
      unl: this.#unl,
      quorum: this.#quorum,
      wire: this.wire,
      mayVote: this.#mayVote(),
      tip: () => this.#tip,
      slowValidators: this.#slowValidators,
      journaled,
      roundTimeouts: this.#timeouts,
      timers: this.#timers,
      emit: this.#emit
    })
  }
}
