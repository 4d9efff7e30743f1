import type { Logger } from 'pino'
import { encodeConsensusMessage } from '../../codec/index.js'
import type { LedgerTip } from '../../consensus/close-ledger.js'
import { Consensus } from '../../consensus/consensus.js'
import type { ConsensusEffect, ConsensusEvent, Timeouts } from '../../consensus/events.js'
import { CLOCK_MARGIN_MS, type SilenceReason } from '../../consensus/silence.js'
import { knowsLiveBatches } from '../../consensus/taken-log.js'
import type { Signer } from '../../crypto/index.js'
import type {
  Certificate,
  ConfigWish,
  ConsensusConfig,
  ExecutionResult,
  Hash,
  Ledger,
  PublicKey,
  TakenRecord
} from '../../model/index.js'
import { WIRE } from '../../model/wire.js'
import type { Verdict } from '../../network/index.js'
import type { Lifecycle } from '../lifecycle.js'
import type { Chain } from './chain.js'
import { QuorumDelay } from './delay.js'
import { GossipIntake } from './gossip-intake.js'
import type { Journal, JournalRecord } from './journal.js'
import { type Restored, restoreJournaled } from './journaled.js'
import { type OwnMessage, OwnMessages } from './own-messages.js'
import type { ProposalContent } from './proposal-content.js'
import type { ProposalPool } from './proposal-pool.js'

export interface ConsensusDriverOptions {
  networkId: Hash
  signer: Signer
  chain: Pick<Chain, 'agreed' | 'append'>
  tip: LedgerTip
  journal: Journal
  /** What the disk lacks, apart from what the journal's records show. */
  silenceReasons: readonly SilenceReason[]
  pool: ProposalPool
  peers: {
    readonly relaysGossip: boolean
    publish(topic: 'consensus', bytes: Uint8Array, resend: boolean, deferred?: readonly PublicKey[]): void
    repeatTo(peer: PublicKey, bytes: Uint8Array): void
    /** Gives null for a peer that is not connected, or not measured yet. */
    roundTripMs?(peer: PublicKey): number | null
  }
  wishes: { readonly own: ConfigWish[]; hear(validator: PublicKey, seq: number, wishes: ConfigWish[]): void }
  lifecycle: Pick<Lifecycle, 'fail'>
  log: Logger
  timeouts?: Timeouts
  wireOf?: (config: ConsensusConfig) => number
  maxGossipBytes: number
}

/** The parts that are built after the driver, because they feed it as well. */
export interface DriverPartners {
  source: { compose(seq: number): ProposalContent }
  executor: { resultCertain(seq: number, result: ExecutionResult): void }
  catchUp: { hear(seq: number, peer: PublicKey): void; isBehind(peer: PublicKey): boolean }
}

/** This many events may wait for a slow disk. Further messages are dropped, and their senders resend them. */
const QUEUE_MAX = 20_000

/**
 * Feeds events to the consensus core one at a time, and performs its effects in order. A message is in the journal
 * before it is sent. A closed ledger is on disk before anything follows from it.
 */
export class ConsensusDriver {
  /** Monitoring learns through this of each proposal, including this node's. */
  observer: { proposed(validator: PublicKey, seq: number): void } | null = null
  readonly #options: ConsensusDriverOptions
  readonly #core: Consensus
  readonly #log: Logger
  readonly #timers = new Set<NodeJS.Timeout>()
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
  /** When the first proposal for the ledger being decided arrived, by performance.now(). */
  #beganMs: number | null = null
  #closedMs = performance.now()
  readonly #delay = new QuorumDelay((key) => this.#options.peers.roundTripMs?.(key) ?? null)
  /** The validators that named no user for the last ledger. They defer their attestations to each other. */
  #withoutUsers: PublicKey[] = []
  readonly #intake: GossipIntake

  private constructor(options: ConsensusDriverOptions, core: Consensus, restored: Restored | null) {
    this.#options = options
    this.#core = core
    this.#log = options.log
    this.#own = new OwnMessages(options, restored, core.attempt)
    this.#intake = new GossipIntake({
      ...options,
      self: options.signer.publicKey,
      core,
      hasOldPeers: () => core.wire < WIRE.attestations,
      handsOn: () => options.peers.relaysGossip,
      onBehind: (seq, from) => this.#partners.catchUp.hear(seq - 1, from),
      isCatchingUpWith: (validator) => this.#partners.catchUp.isBehind(validator),
      push: (event) => this.#push(event),
      isFull: () => this.#queue.length >= QUEUE_MAX
    })
  }

  /** Restores this validator's proposal, votes and lock from the journal's records. */
  static async create(options: ConsensusDriverOptions, records: JournalRecord[]): Promise<ConsensusDriver> {
    const { tip, pool, signer } = options
    const config = options.chain.agreed
    const isTipWhole =
      knowsLiveBatches(tip) && !options.silenceReasons.some(({ cause }) => cause === 'history-incomplete')
    const restored = await restoreJournaled(records, tip, pool, config, signer.publicKey, isTipWhole)
    const journaled = restored?.journaled ?? null
    const core = new Consensus({
      self: signer.publicKey,
      config,
      tip,
      journaled,
      wireOf: options.wireOf,
      silenceReasons: [...options.silenceReasons, ...(restored?.silenceReasons ?? [])],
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
  get attempt(): number {
    return this.#core.attempt
  }
  get quorum(): number {
    return this.#core.quorum
  }
  /** The config in force for the ledger being decided. */
  get config(): ConsensusConfig {
    return this.#core.config
  }
  /** Why this validator must not speak on the ledger being decided; null when it may. */
  get silence(): SilenceReason | null {
    return this.#core.silence
  }
  get silenceCauses(): SilenceReason['cause'][] {
    return this.#core.silenceCauses
  }
  /** The ledger that made the loss of the journal harmless: 0 without a loss, null until that ledger closes. */
  get silenceEndedBy(): number | null {
    return this.#core.silenceEndedBy
  }
  /** This validator has voted on no later ledger; null when it does not know that itself. */
  get votedUntil(): number | null {
    return this.silenceEndedBy === null ? null : Math.max(this.seq, this.#own.restoredSeq)
  }
  /** True for a validator that is not silent. */
  get speaks(): boolean {
    return this.isValidator && this.silence === null
  }
  get isValidator(): boolean {
    return this.#core.isValidator
  }
  /** True when this validator had no users in the last ledger, so that attestations may reach it late. */
  get isDeferring(): boolean {
    return this.#withoutUsers.includes(this.#options.signer.publicKey)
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
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers.clear()
    this.#queue = []
    if (this.#isStarted) await this.#settled()
    else this.#rest()
  }

  executed(seq: number, result: ExecutionResult): void {
    const nowMs = performance.now()
    const measures = { executionMs: nowMs - this.#closedMs, delayMs: this.#delay.read(this.#core, nowMs) }
    this.#push({ type: 'executed', seq, result, measures })
  }

  inputsWaiting(): void {
    if (this.#hasToldOfInputs) return
    this.#hasToldOfInputs = true
    this.#push({ type: 'inputs-waiting' })
  }

  /** A validator says that it has voted on no ledger after `seq`: see Silence. */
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
    for (const bytes of this.#own.toResend(this.seq, this.attempt)) this.#options.peers.repeatTo(peer, bytes)
  }

  /** Hands over a ledger with a checked certificate. Resolves once the ledger is stored or ignored. */
  async certified(ledger: Ledger, certificate: Certificate): Promise<void> {
    this.#push({ type: 'certified', ledger, certificate })
    await this.#settled()
  }

  /** Extends the log of taken batches into the past. The proposals that the core had to ignore then count. */
  async addTakenRecords(records: readonly TakenRecord[]): Promise<void> {
    this.#push({ type: 'taken-records', records })
    this.#pushHeld()
    await this.#settled()
  }

  /** A message from gossip: checked, and queued for the core. */
  onGossip(bytes: Uint8Array, from: PublicKey): Verdict {
    return this.#stopped ? 'ignore' : this.#intake.receive(bytes, from)
  }

  #pushHeld(): void {
    for (const proposal of this.#options.pool.held()) this.#push({ type: 'proposal', proposal })
  }

  #push(event: ConsensusEvent): void {
    if (this.#stopped) return
    if (event.type === 'proposal') {
      const { validator, seq, wishes } = event.proposal
      this.#options.wishes.hear(validator, seq, wishes)
      this.observer?.proposed(validator, seq)
      if (seq === this.seq) this.#beganMs ??= performance.now()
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
      if (effects.length > 0) await this.#perform(effects)
      while (this.#queue.length > 0 && !this.#stopped) {
        const events = this.silenceEndedBy === null ? [this.#clock(), ...this.#queue] : this.#queue
        this.#queue = []
        const { seq, attempt } = this
        const due: ConsensusEffect[] = []
        for (const event of events) {
          // The core must not lock on a proposal that the pool has dropped meanwhile, since the journal needs its bytes.
          if (event.type === 'proposal' && pool.whole(event.proposal.hash) === undefined) continue
          for (const effect of this.#core.step(event)) due.push(effect)
        }
        if (due.length > 0) await this.#perform(due)
        if (this.seq === seq && this.attempt > attempt) {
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

  async #perform(effects: ConsensusEffect[]): Promise<void> {
    const ready: OwnMessage[] = []
    for (const effect of effects) {
      if (effect.type === 'propose') ready.push(this.#propose(effect))
      else if (effect.type === 'attest') ready.push(this.#own.attest(effect))
      else if (effect.type === 'vote') ready.push(this.#own.vote(effect))
      else if (effect.type === 'candidate') ready.push(this.#own.nominate(effect))
      else {
        // A timer shows nothing to anybody, so the messages around it can share a sync.
        if (ready.length > 0 && effect.type !== 'timer') await this.#say(ready.splice(0))
        if (effect.type === 'close') await this.#close(effect.ledger, effect.certificate)
        else this.#performOther(effect)
      }
    }
    if (ready.length > 0) await this.#say(ready)
  }

  /** Sends the messages once they are durable. */
  async #say(messages: OwnMessage[]): Promise<void> {
    await this.#options.journal.flush()
    for (const { bytes, event } of messages) {
      // A validator with users defers nothing, because it may answer them and then die.
      const deferred = event.type === 'attestation' && this.isDeferring ? this.#withoutUsers : []
      this.#options.peers.publish('consensus', bytes, false, deferred)
      this.#queue.push(event)
    }
  }

  #propose({ seq, lcl, result, slow }: Extract<ConsensusEffect, { type: 'propose' }>): OwnMessage {
    this.#beganMs ??= performance.now()
    this.observer?.proposed(this.#options.signer.publicKey, seq)
    this.#hasToldOfInputs = false
    const selection = this.#partners.source.compose(seq)
    const wishes = this.#options.wishes.own
    const wishLists = this.#options.pool.wishBook.toCarry(this.tip, this.config, wishes)
    const isSalted = this.#core.wire >= WIRE.secrets
    return this.#own.propose({ seq, lcl, result, timeMs: Date.now(), selection, wishes, isSalted, slow, wishLists })
  }

  #performOther(effect: ConsensusEffect): void {
    switch (effect.type) {
      case 'timer': {
        const timer = setTimeout(() => {
          this.#timers.delete(timer)
          this.#push({ type: 'timer', timer: effect.timer })
        }, effect.delayMs)
        this.#timers.add(timer)
        break
      }
      case 'fetch':
        void this.#fetch(effect)
        break
      case 'resend':
        for (const bytes of this.#own.toResend(this.seq, effect.attempt)) {
          this.#options.peers.publish('consensus', bytes, true)
        }
        break
      case 'behind':
        this.#partners.catchUp.hear(effect.seq - 1, effect.from)
        break
      case 'evidence':
        this.#sendEvidence(effect.first.hash, effect.second.hash)
        break
      case 'result-certain':
        // This node's votes go out before the answers, because the other validators wait for them.
        setImmediate(() => this.#partners.executor.resultCertain(effect.seq, effect.result))
    }
  }

  async #fetch({ seq, proposals, from }: Extract<ConsensusEffect, { type: 'fetch' }>): Promise<void> {
    try {
      for (const proposal of await this.#options.pool.fetch(proposals, seq, this.#core.members, from)) {
        this.#push({ type: 'proposal', proposal })
      }
    } catch (error) {
      this.#log.debug(`proposals for ledger ${seq} could not be fetched: ${(error as Error).message}`)
    }
  }

  #sendEvidence(first: Hash, second: Hash): void {
    const a = this.#options.pool.whole(first)?.signed
    const b = this.#options.pool.whole(second)?.signed
    if (a === undefined || b === undefined || !this.#intake.noteEvidence(a.key, this.seq)) return
    this.#options.peers.publish('consensus', encodeConsensusMessage({ type: 'evidence', first: a, second: b }), false)
  }

  async #close(ledger: Ledger, certificate: Certificate): Promise<void> {
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers.clear()
    const beganMs = this.#beganMs ?? performance.now()
    this.#beganMs = null
    this.#closedMs = performance.now()
    this.#withoutUsers = this.#options.pool.proposersWithoutUsers(ledger.header.proposals)
    await this.#options.chain.append(ledger, certificate, beganMs)
    await this.#own.ledgerClosed(ledger.header.seq)
    this.#options.pool.forgetBefore(ledger.header.seq)
    this.#intake.forgetUntil(ledger.header.seq)
    if (ledger.hash === this.tip.hash) this.#renewWishes()
  }

  /** A validator that lags closes ledgers without proposing in time, so its wishes do not wait for a proposal. */
  #renewWishes(): void {
    const { pool, peers, wishes } = this.#options
    pool.wishBook.keepOnly(this.#core.members)
    if (this.#core.wire < WIRE.wishLists || !this.speaks) return
    const signed = pool.wishBook.renew(this.tip, wishes.own)
    if (signed !== null) peers.publish('consensus', encodeConsensusMessage({ type: 'wishes', signed }), false)
  }
}
