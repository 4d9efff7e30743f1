/**
 * The request and response types of the admin API's actions (POST), and the interface that src/operator implements for
 * them.
 */

import type { StateDifference } from '../../base/model/differences.ts'
import type { ConfigApproval, Hash, PublicKey } from '../../base/model/index.ts'
import type { Send } from '../../base/util/send.ts'
import type { PendingChangeView } from './membership.ts'
import type { RolloutOperations } from './rollout.ts'
import type { VotesOutcome } from './votes.ts'

export interface ApprovalRequest {
  wish: ConfigApproval
  /** Accepts an approval that would leave the network without a quorum, and does not wait until a new validator is ready. */
  force?: boolean | undefined
}

export interface AdditionRequest extends Pick<ApprovalRequest, 'force'> {
  keys: PublicKey[]
}

export interface ApprovalResult {
  /**
   * `pending`: the approval waits for other validators. `in-force`: the config already has this value. `taken-back`: the
   * config has this value, and an approval of another value was withdrawn. `not-counted`: this node is an observer, so the
   * approval was dropped.
   */
  outcome: 'pending' | 'in-force' | 'taken-back' | 'not-counted'
  /** The support for a pending approval. */
  change: PendingChangeView | null
  /** The objections that `force` overrode. */
  notes: string[]
}

export interface BanRequest {
  peer: string
  reason?: string | undefined
  /** The ban lasts a day by default. */
  seconds?: number | undefined
}

export interface PingResult {
  publicKey: PublicKey
  /** The round-trip time of each ping in ms, or null if the ping had no answer. */
  roundTripsMs: (number | null)[]
  /** The error of the last failed ping. */
  error: string | null
}

export interface BackupRequest {
  /** An absolute path that does not exist yet, or a folder if `keep` is given. */
  path: string
  /** How many of this node's backups the folder keeps. */
  keep?: number | undefined
  /** With `keep`, older backups of other names are neither counted nor deleted. No route takes this. */
  only?: ReadonlySet<string> | undefined
  /** False leaves out the key pair and the private files. A restore then creates a new pair. The default is true. */
  keys?: boolean | undefined
  /** True writes the backup even if the program in force is missing. */
  allowMissingProgram?: boolean | undefined
  /** The public keys of age to which the backup is encrypted. Without any, it is in the clear. */
  recipients?: string[] | undefined
  /** With `keep`, false deletes older backups only if the new one needs their room; true unless given. */
  prune?: boolean | undefined
}

/** What decides whether older backups have something that this one lacks. */
export interface SavedLedgers {
  /** Oldest first. */
  ranges: { first: number; last: number }[]
  /** The node has pruned the ledgers before this one on purpose. */
  prunedBefore: number
  /** Some ledgers have come to the node without their outputs. */
  lacksOutputs: boolean
}

export interface BackupResult {
  path: string
  bytes: number
  /** The newest ledger whose header names the root of the saved state. */
  seq: number
  /** The time of that ledger. The state has the effects of all earlier ledgers. */
  timeMs: number
  /** True if that ledger has inputs, which a restored network executes anew. */
  hasOpenInputs?: boolean
  /** The last ledger in the backup. It is later than `seq` if the node had ledgers that it had not executed. */
  tip: number
  stateRoot: Hash
  /** The backup lacks ledgers or outputs that the node has yet to fetch. This is the N of `-from-N` in its name. */
  awaitedBefore?: number | undefined
  ledgers?: SavedLedgers | undefined
  /** The program in force is missing or damaged, so no older backup gives way to this one. */
  lacksProgram?: boolean | undefined
  lacksKeys?: boolean | undefined
  /** Names the private or TLS files that it could not take. The newest complete backup does not give way to this one. */
  lacksFiles?: string | undefined
  /** A hash of the names and sizes of the original program's files, and their total size. */
  originalProgram?: { digest: string; bytes: number } | undefined
  /** Short hashes of its recipients, and of its private files and integrations: see backup/secrets.ts. */
  secrets?: { for: string[]; has: string[]; sum?: string[] } | undefined
  /** What was left out, in words. */
  notes: string[]
  /** How many backups are kept, if the disk has room for fewer than `keep`. */
  roomFor?: number | undefined
  /** With `keep`: what the folder's backups and the next one take, as a part of the space that they can get. */
  diskRatio?: number | undefined
  /** The number of private files, folders and links, if it has any. */
  privateEntries?: number | undefined
  /** The SHA-256 of the file, if it is encrypted. */
  sha256?: string
}

export interface BackupStatus {
  /** The last backup that succeeded. Its file may have been moved since. The path `-` is the standard output. */
  last:
    | ({ atMs: number } & Pick<BackupResult, 'seq' | 'bytes' | 'path' | 'roomFor' | 'diskRatio' | 'privateEntries'>)
    | null
  /** The last attempt, if it failed. */
  failure: { atMs: number; reason: string } | null
  /** The console has made backups, which do not count. */
  hasConsoleBackups?: true
  /** The copies of `backup --copy-to`. It is absent if none was ever tried. */
  copy?: {
    /** Where the last attempt went, without any credentials. */
    destination: string
    /** The last backup that was read back whole from a destination, and its place there. */
    last: ({ atMs: number } & Pick<BackupResult, 'seq' | 'bytes' | 'path'>) | null
    /** The last attempt, if it failed. */
    failure: { atMs: number; reason: string } | null
  }
}

/** The place of a state in the chain. Each ledger agrees on the state that the previous ledger's execution left. */
export interface StateRootView {
  root: Hash
  /** The newest searched ledger that agrees on this root, or null. */
  ledger: number | null
  /** The range of ledgers that was searched. */
  from: number
  to: number
}

export interface ExportRequest {
  /** An absolute path that does not exist yet. */
  path: string
  /** Default: the oldest ledger from which there is no gap up to `to`. */
  from?: number | undefined
  /** Default: the last ledger, or the last one before a gap that follows `from`. */
  to?: number | undefined
  /** Adds what an audit needs: the programs, a kept state, and the ledger after `to`. */
  replayable?: boolean | undefined
}

export interface ExportView {
  path: string
  bytes: number
  /** The digest of the file's content, as stored in its last frame. */
  digest: Hash
  first: number
  last: number
  /** The kept ledgers that a gap separates from the exported ones; absent if there are none. */
  apart?: { first: number; last: number }[]
  /** The node has yet to fetch the ledgers before this one. */
  awaitedBefore?: number
  /** What a `replayable` file lacks for an audit. */
  notes?: string[]
}

export interface StateDiffRequest {
  peer: string
  /** Compare what lies in the state directory now instead of the last agreed state. */
  files?: boolean | undefined
}

/** The differences between this node's state and a peer's agreed state. */
export interface StateDiffView {
  peer: PublicKey
  /** Which local state was compared: the last agreed one, or the files now in the state directory. */
  compared: 'agreed' | 'files'
  local: StateRootView
  remote: StateRootView
  isEqual: boolean
  /** The list may be truncated. `total` counts all differences. */
  differences: StateDifference[]
  total: number
  fetchedBytes: number
}

/**
 * The operations on a running node. A peer is named by its public key, its peer id, or a prefix of a known key. Each
 * operation throws `AdminError` 'refused' or 'bad-request' with the reason.
 */
export interface AdminOperations extends RolloutOperations {
  approve(request: ApprovalRequest): Promise<ApprovalResult>
  addValidators(request: AdditionRequest): Promise<ApprovalResult[]>
  previewRemoval(key: PublicKey): Promise<{ notes: string[] }>
  connectPeer(address: string): Promise<{ publicKey: PublicKey }>
  banPeer(request: BanRequest): { publicKey: PublicKey; untilMs: number }
  unbanPeer(peer: string): { publicKey: PublicKey; wasBanned: boolean }
  ping(peer: string, count: number): Promise<PingResult>
  /** Writes the node's ledgers and state into one file. An abort removes the partial file. */
  backup(request: BackupRequest, signal: AbortSignal): Promise<BackupResult>
  /** Writes ledgers and their proofs into one file. An abort removes the partial file. */
  exportLedgers(request: ExportRequest, signal: AbortSignal): Promise<ExportView>
  streamBackup(request: Omit<BackupRequest, 'path'>, send: Send, signal: AbortSignal): Promise<BackupResult>
  streamExport(request: Omit<ExportRequest, 'path'>, send: Send, signal: AbortSignal): Promise<ExportView>
  /** Streams the agreed state as JSON lines. */
  exportState(): AsyncIterable<Uint8Array>
  /** Compares this node's state with a peer's current state. */
  stateDiff(request: StateDiffRequest): Promise<StateDiffView>
  forgetVotes(force?: boolean): VotesOutcome
}
