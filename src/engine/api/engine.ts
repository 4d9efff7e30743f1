/**
 * The engine's interface: all that higher layers can ask of a running replica, and all that it asks of them.
 *
 * The engine orders inputs into ledgers, and executes each ledger on the state. A ledger is *closed* when a quorum has
 * signed its inputs. It is *settled* when its result is agreed, which the next ledger records, or as soon as no other
 * result can be agreed any more.
 *
 *   A request   submitBatch -> onBatch('taken') -> the contract runs -> UserLayer.settled
 *   A read      leaseState -> the caller runs the contract on that copy -> Lease.release
 *   A change    GovernanceLayer.approvals -> a quorum proposes it -> AgreedChain.agreed
 *
 * data.ts has the values that cross this boundary, and status.ts what the engine reports about itself.
 * In ../replication, open.ts opens and starts the engine, and verbs.ts leads from each method to its implementation.
 */

import type { Logger } from 'pino'
import type { Signer } from '../../base/crypto/index.ts'
import type {
  BatchOffer,
  Certificate,
  ConfigApproval,
  ConsensusConfig,
  Genesis,
  Hash,
  Ledger,
  PublicKey,
  UserOutput
} from '../../base/model/index.ts'
import type { RestartKind } from '../../base/model/server-memory.ts'
import type { Signal } from '../../base/util/light-signal.ts'
import type { NodeConfig } from '../../config/index.ts'
import type { Execution } from '../../contract/index.ts'
import type { Network } from '../../network/index.ts'
import type { ConfigDates, SharedLedgers } from '../../storage/ledger/index.ts'
import type { DirNode, SharedState, StateDiff } from '../../storage/state/index.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import type { InputSource, QueueAdmission } from '../mempool/types.ts'
import type { RecordedAnswers } from '../run/ledger-requests.ts'
import type { Run } from '../run/run.ts'
import type {
  BatchEvents,
  BatchStatus,
  ConnectedUsers,
  HotPocketInput,
  InputStatus,
  InputsResult,
  Lease,
  OfferResult,
  Position,
  SettledOutputs,
  Settlement,
  StateReaders,
  UnfinishedWork,
  ValidatorsClock
} from './data.ts'
import type { EngineObserver, EngineStatus } from './status.ts'

export interface Engine {
  // Submit inputs. Each waits in the mempool until a ledger takes it. An observer forwards it to a validator.

  /**
   * Verifies and queues a batch: requests that one user has signed together. A batch runs at most once, however often
   * and wherever it is submitted. For a resend, the result names the ledger, which `findSettlement` takes.
   */
  submitBatch(batch: BatchOffer): OfferResult
  /** Reports what becomes of the queued batches. */
  onBatch<Name extends keyof BatchEvents>(name: Name, listener: (event: BatchEvents[Name]) => void): void
  /** Queues an unsigned input of a connected user. */
  submitInput(sender: InputSource, content: Uint8Array): QueueAdmission
  /** Queues an input in HotPocket's signed format. Returns false if it is rejected at once. */
  submitHotPocketInput(input: HotPocketInput, onStatus: (status: InputStatus) => void): boolean
  /** Starts the next ledger now, even without inputs. A receipt needs it, because its certificate proves the result. */
  requestLedger(): void
  /** Has all nodes stop the adapted server in a ledger, so that it saves, and waits some seconds for that. It loses its memory. */
  saveServer(kind?: RestartKind): Promise<void>
  /** Makes `saveServer` without a kind, and a clean stop, wait for these rehearsals. */
  attachRehearsals(rehearsals: Rehearsals): void

  // Read the state. Reads need no ledger, and no ledger waits for them.

  /**
   * Waits until the agreed state has reached `needed`, and lends a copy of it. Rejects with StateError 'unavailable' if
   * none can be made.
   *
   * @param isLong the holder may take minutes, and cannot start over
   */
  leaseState(needed: Position, signal: Signal, isLong?: boolean): Promise<Lease>
  /** Takes what an adapter has printed during a read, so that the status can warn of a lost write. */
  noteAdapterRead(printed: string, execution: Execution): void

  // Read the history, where `Stores.ledgers` alone cannot answer.

  /** Looks a batch up in the deduplication log, which covers the last few minutes. */
  findBatch(id: Hash, expiryMs: number): BatchStatus
  /** Returns an earlier ledger's outcome: 'missing' if no peer has its outputs now, and null if it is not kept. */
  findSettlement(
    seq: number,
    signal: AbortSignal,
    onBytes?: (count: number) => void
  ): Promise<Settlement | 'missing' | null>
  /** Fetches the outputs with this root from peers, and stores them. Returns null if nobody has them. */
  fetchOutputs(seq: number, root: Hash, signal: AbortSignal): Promise<UserOutput[] | null>

  // Inspect.

  readonly status: EngineStatus
  /** Reports each proposal and execution to monitoring. A second call replaces the first listener. */
  observe(observer: EngineObserver): void
  /** Lists the paths in which a peer's state differs from `local`. */
  diffState(
    peer: PublicKey,
    local: DirNode,
    options: { maxDifferences: number; signal: AbortSignal }
  ): Promise<StateDiff>

  // Recover.

  /** Restarts the node without its votes, if `status.isHeldByLostVotes` still holds once consensus has stopped. */
  forgetVotes(): void

  // Serve users, in this order.

  /** Must be called once, before the engine starts. */
  attachUsers(users: UserLayer): void
  /** From now on, a submitted input starts a ledger. */
  openIntake(): void
  /** Call this when a user has come or gone, because ledgers name the connected users. */
  usersChanged(): void
  /** Refuses further inputs, and waits a few seconds for the answers that this node owes. */
  drain(work: UnfinishedWork): Promise<void>
  closeIntake(): void
}

/** What the engine needs from the layer that serves users. */
export interface UserLayer {
  /**
   * Takes a ledger's outcome, and answers its signed requests. A ledger may come again, and out of order.
   *
   * @param answers the settlement's outputs, split by request. Null if the execution has failed, or has no such answers.
   * @param outputs the same by user, with the state root that validators sign
   */
  settled(settlement: Settlement, answers: RecordedAnswers | null, outputs: SettledOutputs): void
  /** The connections, to which the engine itself sends other outputs, at most once. Null while no server listens. */
  connections(): ConnectedUsers | null
  /** Sends outputs to the users who want the validators' signatures on them, and returns those users. */
  deliverWithProofs(outputs: SettledOutputs): PublicKey[]
  /** Learns once what became of a user's inputs other than batches. */
  inputsAnswered(result: InputsResult): void
  /** Drops what is cached of pruned ledgers. */
  forgetPruned(): void
  readonly readers: StateReaders
}

/** What the engine needs from governance. */
export interface GovernanceLayer {
  readonly approvals: {
    /** The changes of the config that this node's next proposal approves. */
    readonly own: ConfigApproval[]
    hear(validator: PublicKey, seq: number, approvals: ConfigApproval[]): void
  }
  readonly programs: {
    /** Installs the agreed program before an execution. Returns null if that is not here yet. */
    prepare(hash: Hash | undefined): Promise<Pick<Execution, 'program'> | null>
    eraseSeedData(): Promise<void>
    /** Why the agreed program cannot be installed, or null. */
    readonly problem: string | null
  }
  /** Wraps each execution, to record why a newly deployed program fails. */
  readonly trials: { watch(ledger: Ledger, execute: () => Promise<Run | null>): Promise<Run | null> }
  /** Whether the installed program runs in an adapter, and how many requests it takes in one ledger. */
  isAdapted(): boolean
  requestsPerLedger(): number
  /** The observers that this node admits by name. A restored validator waits for them. */
  namedObservers(): PublicKey[]
  /** The observers that an operator has expelled since a restore. Unless it names them, it does not wait for these. */
  expelledObservers(): PublicKey[]
  /** The nodes that have taken an invitation to become validators. This node throttles while they catch up. */
  invited(): PublicKey[]
}

/** A node's identity and open stores, which every layer is given. Only the engine appends ledgers and commits states. */
export interface Stores {
  readonly config: NodeConfig
  readonly networkId: Hash
  readonly genesis: Genesis
  readonly signer: Signer
  readonly publicKey: PublicKey
  readonly ledgers: SharedLedgers
  readonly state: SharedState
  readonly chain: AgreedChain
  readonly clock: ValidatorsClock
  readonly lifecycle: Lifecycle
  /** Aborted when the node stops. */
  readonly signal: AbortSignal
  readonly log: Logger
}

export interface NodeContext extends Stores {
  readonly network: Network
}

/** Returns the context with a log that names this part. */
export function forPart<Context extends { log: Logger }>(context: Context, part: string): Context {
  return { ...context, log: context.log.child({ part }) }
}

export interface Rehearsals {
  /** True if a write that has saved nothing awaits this node's verdict, or is so recent that another node's may come. */
  expectsVerdict(recentMs: number): boolean
}

export interface AgreedChain {
  /** The config in force for the next ledger. */
  readonly agreed: ConsensusConfig
  readonly dates: Readonly<Omit<ConfigDates, 'note'>>
  isValidator(key: PublicKey): boolean
  /** Calls the listeners for each closed ledger, after those that this stage already has. Each is awaited. */
  follow(stage: LedgerStage, ...listeners: LedgerListener[]): void
}

/** A closed ledger is synced to disk, and then passes these stages in order. */
export const LEDGER_STAGES = [
  'verify', // Is this our chain? An error stops the node before the ledger is executed or shown.
  'adopt', // Take on its config and time. An unsupported wire version stops the node here.
  'dequeue', // Its inputs leave the queues. They count as taken before their execution begins.
  'execute', // Its execution starts, in the background.
  'answer', // Receipts and events that waited for it go out, and held batches are submitted.
  'notify', // Users learn why they still wait.
  'persist', // Bookkeeping that may wait for the disk, and must delay no execution or answer.
  'report' // Monitoring.
] as const

export type LedgerStage = (typeof LEDGER_STAGES)[number]

/** A part that acts on each closed ledger, once the ledger is on disk and its config is in force. */
export interface LedgerListener {
  /** @param beganMs when the ledger was first proposed, by performance.now() */
  ledgerClosed(ledger: Ledger, beganMs: number, certificate: Certificate): void | Promise<void>
}
