/**
 * The data that the node supplies to the web console, and that the page renders. `Overview` is public, and `Details`
 * needs a session.
 */

import type { LogEntry, LogSource } from '../../base/logs/index.ts'
import type { ConfigApproval, ConfigNumber, Hash, PublicKey } from '../../base/model/index.ts'
import type { ShownChange } from '../../base/util/data-change-words.ts'
import type { Cause, PublicCondition } from '../admin-api/conditions.ts'
import type {
  Absentee,
  AdminSource,
  ApprovalResult,
  BackupResult,
  DoctorCheck,
  NodeStatus,
  PeerRow,
  PendingChangeView
} from '../admin-api/index.ts'

/** The console shows only the end of a log. */
export const LOG_LINES = 300

/** A validator's part in a ledger. Without its proposal in the ledger, it is `late` if connected and `absent` if not. */
export type Participation = 'included' | 'late' | 'absent'

/** This node or a peer. */
export interface Member
  extends Pick<
    PeerRow,
    'connected' | 'relayed' | 'relay' | 'transport' | 'latencyMs' | 'seq' | 'synced' | 'unreached'
  > {
  publicKey: PublicKey
  isSelf: boolean
  isValidator: boolean
  /** Ledgers do not wait for this validator. */
  isSlow: boolean
  /** Why this validator does not vote, or null. */
  absence: Absentee['cause'] | null
  /** The recent ledgers, oldest first. */
  participation: Participation[]
}

export interface LedgerRow {
  seq: number
  hash: Hash
  timeMs: number
  users: number
  inputs: number
  inputBytes: number
  /** The agreed result of this ledger's execution; null until the next ledger closes. */
  result: string | null
  /** The contract's run time here; null if no run was seen. */
  durationMs: number | null
  /** True if this node's result was not the agreed one. */
  differed: boolean
}

/** Anybody who reaches `adminport` may read this. It holds no address, path, user key or free text of others. */
export interface Overview
  extends Pick<
    NodeStatus,
    | 'version'
    | 'publicKey'
    | 'contractId'
    | 'role'
    | 'seq'
    | 'sync'
    | 'quorum'
    | 'resilience'
    | 'pace'
    | 'users'
    | 'pendingInputs'
    | 'uptimeS'
  > {
  /** The time since the last ledger closed here, or since the start. */
  silenceMs: number
  state: { files: number | null; bytes: number | null }
  members: Member[]
  /** The recent ledgers, newest first. */
  ledgers: LedgerRow[]
  /** The recent ledgers that had inputs or went wrong. */
  eventful: LedgerRow[]
  conditions: PublicCondition[]
  settings: { name: ConfigNumber; key: string; value: number; doc: string }[]
  /** The hash of the deployed program, or null for the original. */
  program: string | null
  interface: 'fdlist' | 'hotpocket'
  pending: PendingChangeView[]
}

/** Only a signed-in operator may read this. */
export interface Details extends Pick<NodeStatus, 'lastDifference'> {
  causes: Cause[]
  /** What `status` says about the last deploy, if it was undone. */
  undone: string[] | null
  /** Why the last few failed executions on this node have failed, oldest first. */
  failures: { seq: number; reason: string }[]
  stateRoot: Hash
  peers: PeerRow[]
  /** The operator's names for nodes. */
  names: Record<PublicKey, string>
  userUrls: string[]
  userCount: number
}

/** The page fetches this once a second. */
export interface Snapshot {
  overview: Overview
  details: Details | null
}

/** What the page reads of `trial` in `hp-p2p deploy --dry-run --json`. */
export interface DryRun {
  verdict: 'passed' | 'failed' | 'differs' | 'unknown'
  durationMs: number
  reason: string | null
  changes?: ShownChange[]
}

/** The examination of a proposed program, which fills up as it goes on. */
export interface DeployReview {
  /** The command, settings, files and lines that differ from the program in force. */
  differences: string | null
  /** Stays null if the program could not be run. */
  dryRun: DryRun | null
  /** Warnings, what a failed program has printed, or why it was not run. */
  notes: string
  /** Why the console will not approve it. */
  refusal: string | null
  isDone: boolean
  /** When the review began. It knows nothing of later data. */
  startMs: number
}

/** Each call throws `AdminError` 'refused' with the reason. */
export interface DeployReviews {
  /** Starts the review of a program that another validator proposes, or returns how far it has come. */
  review(hash: Hash, again: boolean): DeployReview
  approve(hash: Hash): Promise<ApprovalResult>
}

/** The warnings before an approval. With `dangers`, the node refuses it. */
export interface ChangePreview {
  notes: string[]
  dangers: string[]
}

export interface ChangeProgress {
  state: 'pending' | 'in-force' | 'undone' | 'withdrawn'
  text: string
  /** The last lines of a program that has failed. */
  printed?: string[]
  isFinal: boolean
}

export interface ConsoleChanges {
  preview(approval: ConfigApproval): Promise<ChangePreview>
  follow(approval: ConfigApproval, afterSeq: number): Promise<ChangeProgress>
  withdraw(approval: ConfigApproval): Promise<ApprovalResult>
}

/** What has become of the last backup that the console has asked for. */
export type BackupProgress =
  | { state: 'none' }
  | { state: 'running' }
  | { state: 'done'; result: BackupResult }
  | { state: 'failed'; reason: string }

export interface ConsoleBackups {
  /** Starts a backup into the node's directory, unless one is running. */
  start(): BackupProgress
  progress(): BackupProgress
}

export interface ConsoleSource {
  admin: Pick<
    AdminSource,
    | 'integrations'
    | 'ledger'
    | 'searchRequests'
    | 'query'
    | 'approve'
    | 'connectPeer'
    | 'admitGuest'
    | 'banPeer'
    | 'unbanPeer'
  >
  changes: ConsoleChanges
  deploys: DeployReviews
  backups: ConsoleBackups
  overview(): Promise<Overview>
  details(): Promise<Details>
  doctor(): Promise<DoctorCheck[]>
  log(source: LogSource): Promise<LogEntry[]>
}
