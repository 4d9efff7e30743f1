import { type AbstentionReason, CLOCK_MARGIN_MS } from '../../consensus/abstention.js'
import type { LedgerTip } from '../../consensus/close-ledger.js'
import { Consensus } from '../../consensus/consensus.js'
import { knowsLiveBatches } from '../../consensus/dedup-log.js'
import type { ConsensusEffect, ConsensusEvent } from '../../consensus/events.js'
import type {
  Certificate,
  ConsensusConfig,
  DedupRecord,
  ExecutionResult,
  Ledger,
  PublicKey
} from '../../model/index.js'
import type { GossipValidation } from '../../network/index.js'
import type { ConsensusDriverOptions, DriverPartners } from './driver-options.js'
import { Effects } from './effects.js'
import { GossipIntake } from './gossip-intake.js'
import type { JournalRecord } from './journal.js'
import { type Restored, restoreJournaled } from './journaled.js'
import { OwnMessages } from './own-messages.js'

/** This many events may wait for a slow disk. Further messages are dropped, and their senders resend them. */
const QUEUE_MAX = 20_000

/** Feeds events to the consensus core one at a time. Their effects are performed before the next events are fed. */
export class ConsensusDriver {
  /** Monitoring learns through this of each proposal, including this node's. */
  observer: { proposed(validator: PublicKey, seq: number): void } | null = null
  readonly #options: ConsensusDriverOptions
  readonly #core: Consensus
  readonly #effects: Effects
  readonly #idle: (() => void)[] = []
  readonly #ungreeted = new Set<PublicKey>()
  #partners!: DriverPartners
  #queue: ConsensusEvent[] = []
  /** True before `start` too, so that early events wait in the queue. */
  #working = true
  #isStarted = false
  #stopped = false
  /** The core remembers waiting inputs until it proposes, so one event serves any number of them. */
  #hasToldOfInputs = false
  readonly #own: OwnMessages
  readonly #intake: GossipIntake

  private constructor(options: ConsensusDriverOptions, core: Consensus, restored: Restored | null) {
    this.#options = options
    this.#core = core
    this.#own = new OwnMessages(options, restored, core.round)
    this.#intake = new GossipIntake({
      ...options,
      self: options.signer.publicKey,
      core,
      handsOn: () => options.peers.relaysGossip,
      onBehind: (seq, from) => this.#partners.catchUp.hear(seq - 1, from),
      isCatchingUpWith: (validator) => this.#partners.catchUp.isBehind(validator),
      push: (event) => this.#push(event),
      isFull: () => this.#queue.length >= QUEUE_MAX
    })
    this.#effects = new Effects(options, {
      core,
      own: this.#own,
      intake: this.#intake,
      partners: () => this.#partners,
      mayVote: () => this.mayVote,
      push: (event) => this.#push(event),
      said: (event) => this.#queue.push(event),
      proposing: (seq) => {
        this.observer?.proposed(options.signer.publicKey, seq)
        this.#hasToldOfInputs = false
      }
    })
  }

  /** Restores this validator's proposal, votes and lock from the journal's records. */
  static async create(options: ConsensusDriverOptions, records: JournalRecord[]): Promise<ConsensusDriver> {
    const { tip, pool, signer } = options
    const config = options.chain.agreed
    const isTipWhole =
      knowsLiveBatches(tip) && !options.abstentionReasons.some(({ cause }) => cause === 'history-incomplete')
    const restored = await restoreJournaled(records, tip, pool, config, signer.publicKey, isTipWhole)
    const journaled = restored?.journaled ?? null
    const core = new Consensus({
      self: signer.publicKey,
      config,
      tip,
      journaled,
      wireOf: options.wireOf,
      abstentionReasons: [...options.abstentionReasons, ...(restored?.abstentionReasons ?? [])],
      latestMs: Date.now() + CLOCK_MARGIN_MS,
      ...(options.timeouts === undefined ? {} : { timeouts: options.timeouts })
    })
    return new ConsensusDriver(options, core, restored)
  }

  get tip(): LedgerTip {
    return this.#core.tip
  }
  get seq(): number {
    return this.#core.seq
  }
  get round(): number {
    return this.#core.round
  }
  get quorum(): number {
    return this.#core.quorum
  }
  /** The config in force for the ledger being decided. */
  get config(): ConsensusConfig {
    return this.#core.config
  }
  /** Why this validator must not speak on the ledger being decided; null when it may. */
  get abstention(): AbstentionReason | null {
    return this.#core.abstention
  }
  get abstentionCauses(): AbstentionReason['cause'][] {
    return this.#core.abstentionCauses
  }
  /** The ledger that made the loss of the journal harmless: 0 without a loss, null until that ledger closes. */
  get abstentionEndedBy(): number | null {
    return this.#core.abstentionEndedBy
  }
  /** This validator has voted on no later ledger; null when it does not know that itself. */
  get votedUntil(): number | null {
    return this.abstentionEndedBy === null ? null : Math.max(this.seq, this.#own.restoredSeq)
  }
  /** True for a validator that does not abstain. */
  get mayVote(): boolean {
    return this.isValidator && this.abstention === null
  }
  get isValidator(): boolean {
    return this.#core.isValidator
  }
  /** True when this validator had no users in the last ledger, so that attestations may reach it late. */
  get isDeferring(): boolean {
    return this.#effects.isDeferring
  }
  /** True if the last ledger closed without this validator's proposal, so that the next may too. */
  get isLeftOut(): boolean {
    return this.#core.isLeftOut
  }
  /** The validators that are up but keep coming late, this one included. Ledgers do not wait for them. */
  get slowValidators(): PublicKey[] {
    return this.#core.slowValidators
  }
  /** True if this validator has voted on ledger `seq` and waits for nothing but the others' votes. */
  awaitsVotes(seq: number): boolean {
    return seq === this.seq && this.#core.hasVoted && !this.#working
  }
  /** How long votes may take that a peer has already had. */
  get graceMs(): number {
    return this.#core.graceMs
  }
  /** Validators that were caught signing two proposals for one seq. */
  get equivocators(): string[] {
    return this.#intake.equivocators
  }

  /** The validators that sent a message about the current ledger or a later ledger within the last `ms`. */
  heardWithin(ms: number): PublicKey[] {
    return this.#intake.heardWithin(ms)
  }

  /** Must be called before the first message and before `start`. */
  connect(partners: DriverPartners): void {
    this.#partners = partners
  }

  start(): void {
    this.#isStarted = true
    void this.#run(this.#core.start())
    // Gossip passes on no proposal that the pool holds, so the core must get all that the journal has put there.
    this.#pushHeld()
    for (const event of this.#own.events()) this.#push(event)
  }

  /** Waits for the effect under way. No other effect begins. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#effects.clearTimers()
    this.#queue = []
    if (this.#isStarted) await this.#settled()
    else this.#rest()
  }

  executed(seq: number, result: ExecutionResult): void {
    this.#push({ type: 'executed', seq, result, measures: this.#effects.measure() })
  }

  inputsWaiting(): void {
    if (this.#hasToldOfInputs) return
    this.#hasToldOfInputs = true
    this.#push({ type: 'inputs-waiting' })
  }

  /** A validator says that it has voted on no ledger after `seq`: see Abstention. */
  hearVotedUntil(validator: PublicKey, seq: number): void {
    this.#push({ type: 'voted-until', validator, seq })
  }

  /** Tells a validator that has just connected what it has missed of the ledger being decided. */
  async greet(peer: PublicKey): Promise<void> {
    if (!this.#core.members.has(peer) || this.#ungreeted.has(peer)) return
    this.#ungreeted.add(peer)
    // A message that is made during an effect may not be in the journal yet.
    while (this.#working) await this.#settled()
    this.#ungreeted.delete(peer)
    if (this.#stopped) return
    for (const bytes of this.#own.toResend(this.seq, this.round)) this.#options.peers.repeatTo(peer, bytes)
  }

  /** Hands over a ledger with a checked certificate. Resolves once the ledger is stored or ignored. */
  async certified(ledger: Ledger, certificate: Certificate): Promise<void> {
    this.#push({ type: 'certified', ledger, certificate })
    await this.#settled()
  }

  /** Extends the log of taken batches into the past. The proposals that the core had to ignore then count. */
  async addDedupRecords(records: readonly DedupRecord[]): Promise<void> {
    this.#push({ type: 'taken-records', records })
    this.#pushHeld()
    await this.#settled()
  }

  /** A message from gossip: checked, and queued for the core. */
  onGossip(bytes: Uint8Array, from: PublicKey): GossipValidation {
    return this.#stopped ? 'ignore' : this.#intake.receive(bytes, from)
  }

  #pushHeld(): void {
    for (const proposal of this.#options.pool.held()) this.#push({ type: 'proposal', proposal })
  }

  #push(event: ConsensusEvent): void {
    if (this.#stopped) return
    if (event.type === 'proposal') {
      const { validator, seq, approvals } = event.proposal
      this.#options.approvals.hear(validator, seq, approvals)
      this.observer?.proposed(validator, seq)
      if (seq === this.seq) this.#effects.noteProposal()
    }
    this.#queue.push(event)
    if (this.#working) return
    // The work is deferred, because the sender of a message must not be charged for the time that its effects take.
    this.#working = true
    void Promise.resolve().then(() => this.#run([]))
  }

  /** Carries out `effects`, then steps through the queue until it is empty. */
  async #run(effects: ConsensusEffect[]): Promise<void> {
    const { pool } = this.#options
    this.#working = true
    try {
      if (effects.length > 0) await this.#effects.perform(effects)
      while (this.#queue.length > 0 && !this.#stopped) {
        const events = this.abstentionEndedBy === null ? [this.#clock(), ...this.#queue] : this.#queue
        this.#queue = []
        const { seq, round } = this
        const due: ConsensusEffect[] = []
        for (const event of events) {
          // The core must not lock on a proposal that the pool has dropped meanwhile, since the journal needs its bytes.
          if (event.type === 'proposal' && pool.whole(event.proposal.hash) === undefined) continue
          for (const effect of this.#core.step(event)) due.push(effect)
        }
        if (due.length > 0) await this.#effects.perform(due)
        if (this.seq === seq && this.round > round) {
          pool.dropUnneeded((hash) => this.#core.needsProposal(hash) || this.#own.isInLock(hash))
        }
      }
    } catch (error) {
      this.#stopped = true
      this.#options.lifecycle.fail(error)
    } finally {
      this.#rest()
    }
  }

  #clock(): ConsensusEvent {
    return { type: 'clock', latestMs: Date.now() + CLOCK_MARGIN_MS }
  }

  #rest(): void {
    this.#working = false
    while (this.#idle.length > 0) this.#idle.shift()?.()
  }

  /** Resolves when no event waits and no effect is under way. */
  #settled(): Promise<void> {
    if (!this.#working) return Promise.resolve()
    return new Promise((resolve) => this.#idle.push(resolve))
  }
}
