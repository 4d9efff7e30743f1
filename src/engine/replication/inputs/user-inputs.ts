/**
 * Owns the queue in which the inputs of this node's users wait for a ledger.
 *
 * Three kinds of input share that queue: unsigned inputs from a logged-in connection, HotPocket's signed inputs
 * (`SignedInputs`), and batches of signed requests (`BatchIntake`). `ProposalSource` draws from it. This file also
 * tracks which ledgers still owe answers to local users, so that a graceful shutdown can wait for them.
 */

import type { Logger } from 'pino'
import { PROPOSAL_LIMITS } from '../../../base/codec/index.ts'
import type { Hash, Input, Ledger, LedgerInput, ProposalUser } from '../../../base/model/index.ts'
import { carriedIn, waitingIn, workOf } from '../../../base/model/retry.ts'
import { isBeingUpgraded, WIRE, wireOf } from '../../../base/model/wire.ts'
import type { NodeConfig } from '../../../config/index.ts'
import type { Clock, ConnectedUsers } from '../../api/data.ts'
import type { UserLayer } from '../../api/engine.ts'
import { type InputOutcome, STOPPING } from '../../mempool/input-outcomes.ts'
import { PendingInputs } from '../../mempool/pending-inputs.ts'
import type { Chain } from '../driver/chain.ts'
import { BatchIntake } from './batch-intake.ts'
import { type ChainAtStart, SignedInputs } from './signed-inputs.ts'

/** The node counts as busy for this long after a ledger with inputs. */
const BUSY_MS = 1000
/** Signed inputs wait this long for the rest of their burst, in which a lower nonce may come later. */
const BURST_MS = 2
/** An answer that has not come after this many ledgers is no longer awaited at a stop. */
const AWAITED_LEDGERS = 256

/** What this class needs of `ProposalSource`, which is built later. */
interface InputSink {
  readonly hasInputs: boolean
  offer(): void
}

export interface UserInputsOptions {
  clock?: Clock | undefined
  config: NodeConfig
  networkId: Hash
  chain: Pick<Chain, 'agreed' | 'dates'>
  /** The last ledger at the start. */
  tip: ChainAtStart & { timeMs: number }
  log: Logger
}

export class UserInputs {
  readonly pending: PendingInputs
  readonly signed: SignedInputs
  readonly batches: BatchIntake
  /** The layer above, which is built later. */
  layer: UserLayer | null = null
  readonly #options: UserInputsOptions
  /** The ledgers that have inputs of this node's users, and are not answered yet. */
  readonly #unanswered = new Set<number>()
  /** The inputs of this node's users that the last ledger has taken or carries. */
  #own: LedgerInput[] = []
  /** True if some of `#own` wait for a later ledger to run them. */
  #hasWaiting = false
  #sink: InputSink | null = null
  #busyUntilMs = 0
  #burstTimer: NodeJS.Timeout | undefined

  constructor(options: UserInputsOptions) {
    this.#options = options
    this.pending = new PendingInputs({ inputBytes: this.inputBytes })
    this.pending.time.configure(options.chain.agreed)
    for (const kind of ['unsigned', 'signed'] as const)
      this.pending.watchers.add(kind, { onOutcome: (input, outcome) => this.#notify(input, outcome) })
    this.signed = new SignedInputs(
      this.pending,
      options.chain.agreed.unl.length === 1 ? options.tip : { ...options.tip, knownFrom: 0 },
      () => this.#offerAfterBurst(),
      () => wireOf(options.chain.agreed) >= WIRE.signedInputs
    )
    this.batches = new BatchIntake({
      clock: options.clock,
      networkId: options.networkId,
      tip: options.tip,
      log: options.log,
      pending: this.pending,
      isBeingUpgraded: () => isBeingUpgraded(options.chain.agreed),
      inputBytes: () => this.inputBytes,
      onQueued: () => this.#sink?.offer()
    })
  }

  /** Null before the node listens, and on a node that serves no users. */
  get server(): ConnectedUsers | null {
    return this.layer?.connections() ?? null
  }

  /** True while users of any node wait for an answer, or did a moment ago. */
  get isBusy(): boolean {
    return performance.now() < this.#busyUntilMs || this.#sink?.hasInputs === true
  }

  /** True while an input that this node has taken waits for its ledger or its answer. */
  get owesAnswers(): boolean {
    return this.pending.size > 0 || this.#unanswered.size > 0 || this.#hasWaiting
  }

  /** The connected users whom the ledgers should name even without an input. */
  connected(): ProposalUser[] {
    return this.server?.listeners() ?? []
  }

  connect(sink: InputSink): void {
    this.#sink = sink
  }

  ledgerClosed(ledger: Ledger, beganMs: number): void {
    const { inputs, config } = ledger
    if (inputs.length > 0) this.#busyUntilMs = performance.now() + BUSY_MS
    this.#followOwn(ledger)
    this.pending.defer(new Set(carriedIn(ledger.retry).map(({ user }) => user)))
    this.signed.ledgerClosed(ledger)
    this.batches.ledgerClosed(ledger)
    if (this.pending.ledgerClosed(inputs, beganMs) > 0) this.#unanswered.add(ledger.header.seq)
    this.#unanswered.delete(ledger.header.seq - AWAITED_LEDGERS)
    // The inputs of this ledger have left the queue by now: they are executed however large they are.
    if (config !== null) {
      this.pending.setInputBytes(this.inputBytes)
      this.pending.time.configure(config)
    }
    this.server?.readOn((user) => this.pending.isRelieved(user))
  }

  answered(seq: number): void {
    this.#unanswered.delete(seq)
  }

  /** Takes no more connections, and refuses all further inputs. */
  close(): void {
    this.server?.stopAccepting()
    this.pending.close(STOPPING)
  }

  /** Drops the inputs that no other node has seen, and tells their users. Returns how many. */
  dropUnproposed(): number {
    return this.pending.dropUnselected().length
  }

  stop(): void {
    this.#sink = null
    clearTimeout(this.#burstTimer)
  }

  /**
   * Tracks this node's inputs through retries, in which a later ledger answers an input than the one that included it.
   */
  #followOwn(ledger: Ledger): void {
    const before = new Set(ledger.retry === undefined ? [] : this.#own.map(({ id }) => id))
    const isOwn = ({ id }: LedgerInput): boolean => before.has(id)
    this.#own = [...ledger.inputs.filter(({ id }) => this.pending.has(id)), ...carriedIn(ledger.retry).filter(isOwn)]
    this.#hasWaiting = waitingIn(ledger).some(isOwn)
    if (workOf(ledger).some(isOwn)) this.#unanswered.add(ledger.header.seq)
  }

  #offerAfterBurst(): void {
    this.#burstTimer ??= setTimeout(() => {
      this.#burstTimer = undefined
      this.#sink?.offer()
    }, BURST_MS)
  }

  /** Notifies a user of a dropped input. An input that a ledger has included gets its notice after the execution. */
  #notify({ user, id, content }: Input, outcome: InputOutcome): void {
    if (outcome.status !== 'dropped') return
    const reason =
      outcome.cause === 'stopping' ? STOPPING : `an input may have at most ${this.inputBytes} bytes at this node now`
    this.server?.notify(user, { notice: 'input_dropped', id, bytes: content.length, reason })
  }

  /** The size of the largest input that this node takes. */
  get inputBytes(): number {
    const { config, chain } = this.#options
    const { unl, ledgerInputBytes } = chain.agreed
    const most = Math.min(config.users.limits.messageBytes, ledgerInputBytes)
    // An observer's inputs must fit into a forward.
    return unl.includes(config.keys.publicKey) ? most : Math.min(most, PROPOSAL_LIMITS.forwardContentBytes)
  }
}
