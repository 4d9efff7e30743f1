/**
 * What a running engine reports about itself. This file is for looking things up, and engine.ts is the place to start.
 * Each field is computed when it is read, so it is always current, and a request pays only for the fields that it uses.
 */

import type { Equivocation } from '../../base/codec/equivocation.ts'
import type { Agreement, DifferenceStatus } from '../../base/model/differences.ts'
import type { Hash, LastExecution, PublicKey } from '../../base/model/index.ts'
import type { LagStatus } from '../../base/model/lag.ts'
import type { FileLoss } from '../../base/system/watched-file.ts'
import type { AbstentionReason } from '../../consensus/abstention.ts'
import type { ContractRunner } from '../../contract/index.ts'
import type { NonVotingReason } from '../../network/index.ts'
import type { Hole } from '../../storage/ledger/index.ts'
import type { SyncProgress } from '../../storage/state/index.ts'
import type { Holdings } from '../peers/holdings.ts'
import type { StateVersion } from './data.ts'

export type EngineStatus = Readonly<EngineFacts> & EngineQueries

export interface EngineFacts {
  // Consensus
  /** The last closed ledger. The store is behind it while that ledger is being written. */
  tip: { readonly seq: number; readonly timeMs: number }
  /** The round of voting on the next ledger. */
  round: number
  isValidator: boolean
  /** True for a validator that does not abstain. */
  mayVote: boolean
  quorum: number
  abstention: AbstentionReason | null
  abstentionCauses: AbstentionReason['cause'][]
  /** All that keeps this node from voting, or would if it were a validator. Peers are told. */
  nonVotingReasons: NonVotingReason[]
  /** The ledger that ended the abstention after a lost journal: 0 if none was lost, and null while it lasts. */
  abstentionEndedBy: number | null
  /** The time since the first proposal for the next ledger, if there is one. */
  decidingMs: number | null
  /** The time since the last ledger, or since the start. */
  silenceMs: number
  /** True until a ledger closes in this process. */
  awaitsFirstLedger: boolean
  /** The time between the last two ledgers. */
  lastLedgerMs: number | null
  ledgersPerMinute: number

  // Peers
  connectedValidators: PublicKey[]
  /** Those that are repeatedly late, possibly including this node. Ledgers do not wait for them. */
  slowValidators: PublicKey[]
  evidence: KeptEvidence[]
  /** A peer that reports this ledger or a later one counts as synced. */
  oldestSyncedSeq: number

  // Inputs
  pendingInputs: number
  pendingBytes: number
  /** True if own or forwarded inputs are ready for a proposal. */
  hasInputs: boolean
  /** True while users of any node wait for an answer, or did a moment ago. */
  isBusy: boolean
  /** True while an input of this node's users waits for its ledger or its answer. */
  owesAnswers: boolean
  isDraining: boolean
  /** True while requests wait behind scheduled jobs. */
  hasJobBacklog: boolean
  /** The size of the largest input that this node takes. */
  inputBytes: number
  /** An estimate, from which a batch's life counts. */
  nextLedgerTimeMs: number

  // Execution
  nextToExecute: number | null
  /** The closed ledgers that are not executed yet. */
  backlog: number
  /** Null while this node is caught up with its network. */
  lag: LagStatus | null
  /** For how long this validator has paused since its start, so that others could catch up. */
  pausedMs: number
  isExecuting: boolean
  lastExecution: LastExecution | null
  /** True if the network has agreed with this node's last settled result. */
  isInAgreement: boolean
  /** True if an adapted server may lack the memory of the other nodes' servers, until all restart. */
  hasOwnServer: boolean
  lastDifference: DifferenceStatus | null
  failureStreak: FailureStreak | null
  /** Why the last few failed executions on this node have failed, oldest first. */
  recentFailures: { seq: number; reason: string }[]
  /** If the contract has worked, and since then failed only on users' inputs: the first such ledger. */
  failsOnInputsSince: number | null
  partyLine: PartyLineStatus
  contract: ContractStatus

  // State
  /** The newest state that can be leased. Null until the state on disk is matched to a ledger. */
  agreedState: StateVersion | null
  /** The time of the last ledger whose answers were sent, also before a restart. A read must include it. */
  answeredUntilMs: number
  /** Why this node lacks the agreed state. */
  diverged: string | null
  stateRepair: StateRepairStatus

  // History
  isCatchingUp: boolean
  /** The newest ledger that a peer says is closed. */
  targetSeq: number
  /** True if the validators have continued on another chain. */
  isAbandoned: boolean
  /** After a restore, those whose backups may be newer than this validator's ledgers. */
  awaitedObservers: PublicKey[]
  /** True for a validator that abstains or waits for a reason that `forgetVotes` clears. */
  isHeldByLostVotes: boolean
  holdings: Holdings
  history: HistoryStatus
  /** The ledgers whose outputs may still come from peers. */
  outputsAwaited: number
  /** The first damaged ledger that no peer could supply. */
  lostSeq: number | null
  files: FilesStatus
}

/** The facts that take an argument. */
export interface EngineQueries {
  /** True if so many of the user's inputs wait that the server should stop reading more. */
  isCrowded(user: PublicKey): boolean
  /** True if several of the user's inputs wait, and it is too late for the current ledger. */
  isEarly(user: PublicKey): boolean
  /** How many requests this user, or a new one, should sign in one batch. */
  batchSizeFor(user?: PublicKey): number
  /** The validators that have spoken about the current ledger within the last `ms`. */
  heardWithin(ms: number): PublicKey[]
  /** True if the peer claims ledgers that this node lacks. */
  claimsMore(peer: PublicKey): boolean
  /** True if this validator has used up the pauses that it grants that peer. */
  hasSpentPauses(peer: PublicKey): boolean
  /** True if the peer is known to be on another chain. */
  isForeign(peer: PublicKey): boolean
  /** The author of a proposal in the ledger that is closing. A fetched ledger comes without its proposals. */
  proposerOf(proposal: Hash): PublicKey | undefined
  /** Undefined unless `seq` is the last ledger that this node has executed and seen settled. */
  agreementOn(seq: number): Agreement | undefined
  /** What the operator must do about a recovery. A node with a quorum passes on no stranger's advice. */
  recoveryWarnings(hasQuorum: boolean): string[]
}

export interface EngineObserver {
  proposed(validator: PublicKey, seq: number): void
  executed(execution: LastExecution): void
  /** The network has agreed on another result than this node's. */
  differed(seq: number): void
}

export type ContractStatus = Pick<
  ContractRunner,
  | 'sandbox'
  | 'probeSandbox'
  | 'capabilities'
  | 'diskBytes'
  | 'lacksWorld'
  | 'worldLack'
  | 'lateWrite'
  | 'lostWrite'
  | 'lostMemory'
  | 'serverMemory'
  | 'untriedWrites'
>

export interface PartyLineStatus {
  note: { kind: 'late' | 'silent'; seq: number; text: string } | null
  /** The last ledger whose execution used the line. */
  usedSeq: number | null
  /** The validators whose last checked value `party.collect` has rejected, each with that ledger. */
  rejected: ReadonlyMap<PublicKey, number>
}

export interface StateRepairStatus {
  /** The running or last copy from peers. */
  copy: { progress: SyncProgress; atMs: number; running: boolean } | null
  copyFailure: Error | null
  /** True if only peers can restore the state. `lostFile` names the cause, if that is known. */
  isDamaged: boolean
  lostFile: string | null
  /** True while nothing is executed because something else keeps changing the state directory. */
  isDisturbed: boolean
  /** The last check of the state's files. */
  lastPass: { endMs: number; isWhole: boolean } | null
}

/** The node's own files that another process has deleted or truncated. */
export interface FilesStatus {
  rescued: readonly (FileLoss & { atMs: number })[]
  failures: ReadonlyMap<string, string>
  lostTables: readonly string[]
}

/** The failed and void executions since the contract last worked. */
export interface FailureStreak {
  count: number
  firstSeq: number
  lastSeq: number
  /** Why the last execution failed. */
  reason: string
}

/** A healthy node has the ledger that it executes, and one that has closed meanwhile. */
export const USUAL_BACKLOG = 2

export interface KeptEvidence extends Equivocation {
  /** Null until the file is written. */
  path: string | null
  /** An 'excusable' pair is reported like an 'accusing' one, until `review` has seen its ledger. */
  state: 'accusing' | 'excusable' | 'excused'
}

export interface HistoryStatus {
  /** Present while older ledgers are awaited. */
  older?: LedgerBackfillStatus
  missing: Hole | null
  /** None of the missing outputs has arrived for a while. */
  isStalled: boolean
  /** Nothing is fetched until the disk has more free space. */
  lacksRoom: boolean
  /** The ledgers that still have to be checked, if they are more than the newest few. */
  unchecked: number
}

export interface LedgerBackfillStatus {
  /** The ledgers to come. This is an estimate if `history` is a time. */
  left: number
  /** Null while the pace is unknown. */
  leftMs: number | null
  /** Why nothing arrives, or null. */
  obstacle: string | null
  /** Set while a reader has pinned the store, which then takes no older ledgers. */
  isPaused?: true
}
