/** The values and callbacks that cross the interface in engine.ts. */

import type { Hash, Ledger, ProposalUser, PublicKey, UserOutput } from '../../base/model/index.ts'
import type { UserNotice } from '../../base/model/user-notice.ts'
import type { DirNode } from '../../storage/state/index.ts'
import type { InputSource } from '../mempool/types.ts'

// Inputs

export type OfferResult =
  /** One of the three events will follow. A batch that is offered again while it waits is not queued twice. */
  | ({ status: 'queued' } & Offered)
  | (Exclude<BatchStatus, { status: 'open' }> & Offered)
  | { status: 'refused'; code: RefusalCode; reason: string; retryAfterMs?: number }

/** Names an offered batch. */
interface Offered {
  /**
   * The batch's id in the deduplication log. For an idempotent batch, statuses and events apply to any batch with the
   * same key.
   */
  id: Hash
  /** Set for an idempotent batch. It distinguishes the batch from others with the same deduplication key. */
  idempotent?: IdempotentBatch
}

export interface IdempotentBatch {
  id: Hash
  nonce: string
}

export type RefusalCode =
  | 'malformed'
  | 'other_network'
  | 'bad_signature'
  | 'expiry_too_far'
  | 'too_large'
  | 'not_updated'
  | 'catching_up'
  | 'busy'
  | 'too_many'
  | 'stopping'

/** What a ledger has made of one user's inputs other than batches. */
export interface InputsResult {
  user: PublicKey
  seq: number
  /** The user's address, if the user has sent through this node. */
  origin: string | undefined
  /** Why the inputs have no output. */
  loss: string | undefined
  output: Uint8Array | undefined
}

/** What this node knows of a batch. */
export type BatchStatus =
  /** Ledger `seq` took it, and is stored here unless it was pruned or skipped. */
  | { status: 'taken'; seq: number }
  /** No ledger took it, and none will. */
  | { status: 'expired' }
  /** No ledger up to the last one here took it, and a later one may. */
  | { status: 'open' }
  /** A ledger whose record is not here may have taken it. */
  | { status: 'unknown' }

/** Each queued batch ends with one of these. */
export interface BatchEvents {
  /** The ledger is stored, and its execution has not begun. */
  taken: { id: Hash; seq: number }
  /** No ledger took it, and none will. */
  expired: { id: Hash }
  /** This node has given the batch up. A ledger may still include it through another node. */
  dropped: { id: Hash; reason: string }
}

export interface HotPocketInput {
  sender: InputSource
  container: Uint8Array
  signature: Uint8Array
  limits: SubmitLimits
}

/** The contract's own limits. Zero leaves only the network's. */
export interface SubmitLimits {
  /** How far beyond the last ledger an input may be valid. */
  maxOffset: number
  /** Input bytes of one user that may wait for a ledger. */
  userBytes: number
}

export type InputStatus =
  { status: 'accepted'; seq: number; hash: Hash } | { status: 'rejected'; reason: RejectionReason }

/** HotPocket's clients pass these reasons on to their users. All but the last two are HotPocket's own. */
export type RejectionReason =
  | 'bad_msg_format'
  | 'max_ledger_offset_exceeded'
  | 'max_ledger_expired'
  | 'round_inputs_overflow'
  | 'nonce_expired'
  | 'already_submitted'
  | 'bad_sig'
  | 'validators_not_updated'
  | 'node_stopping'

// Answers

/** The outcome of a ledger's execution, once it is agreed or no other can be. */
export type Settlement =
  /** It has `localOutputs` only if this node's own run has had the agreed result. */
  | { status: 'ok'; ledger: Ledger; outputs: UserOutput[]; stateRoot: Hash; localOutputs?: Buffer[] | undefined }
  | { status: 'state-only'; ledger: Ledger; stateRoot: Hash }
  | { status: 'failed'; ledger: Ledger; reason: string }
  | { status: 'void'; ledger: Ledger }
  /** The execution had no effect, and a later ledger runs its inputs again. */
  | { status: 'repeated'; ledger: Ledger }

/** The agreed or certain result of one execution. Only an execution with the status `ok` has outputs. */
export interface SettledOutputs {
  seq: number
  stateRoot: Hash
  outputs: UserOutput[]
}

/** The server that holds the users' connections. */
export interface ConnectedUsers {
  /** Every connected user once, ascending by key, each with a proof; the same array until a change. */
  users(): ProposalUser[]
  /** Like `users`, without those who only subscribe to events. */
  listeners(): ProposalUser[]
  /** Sends an output to each connection of the user; returns to how many. */
  deliver(user: PublicKey, output: Uint8Array): number
  /** Sends a notice to each connection of the user; returns to how many. */
  notify(user: PublicKey, notice: UserNotice): number
  /** Resumes reading after a ledger, except from the users whose queues are still too long. */
  readOn(isRelieved: (user: PublicKey) => boolean): void
  /** Frees the ports. The connected users stay. */
  stopAccepting(): void
}

/** What a graceful shutdown waits for, besides the users' inputs. */
export interface UnfinishedWork {
  /** Outputs that wait for the validators' signatures. */
  proofs: { readonly isSending: boolean }
  /** Outgoing calls, whose responses may become inputs. */
  webhooks: { readonly needsIntake: boolean; stop(untilMs: number): Promise<void> }
}

// Reads

/** A place in the chain. A state at this place includes the executions of all ledgers up to this number and time. */
export interface Position {
  seq: number
  timeMs: number
}

/** An agreed state, with what a contract needs to run on it. */
export interface StateVersion extends Position {
  root: Hash
  tree: DirNode
  configHash: Hash
  /** The newest ledger when this state became known as agreed. */
  ledger: { seq: number; lcl: Hash; timeMs: number }
}

/**
 * A read's hold on the agreed state. `stateDir` is usually a copy, which contains `version` until the lease is released.
 * While a large state is first copied, it is the store's own snapshot, which a commit may overtake.
 */
export interface Lease {
  stateDir: string
  version: StateVersion
  /** @returns false if the read has changed the files, and its answer must be withheld */
  release(): Promise<boolean>
  /** `release` sets this if a commit has changed the files during the read, which must then run again. */
  isOvertaken?: boolean
  /** Present if an earlier process's copies may still be being removed. Wait for it before writing beside them. */
  oldCopiesRemoved?: Promise<void>
}

/** The programs that run on leased copies of the state, which are called replicas. The engine sizes its pool by them. */
export interface StateReaders {
  replicasMax: number
  /** True if nothing keeps a read from writing. A replica then serves one read at a time, and is checked after each. */
  isWritable: boolean
  /** Resolves once no read of an earlier process runs on its replicas. */
  orphansEnded?: Promise<void> | undefined
  /** Stops the processes that still use a replica's directory. */
  beforeRemoval(stateDir: string): Promise<void>
  /** How long a resident program takes to start, as it must on each new replica. It is 0 for other programs. */
  startMs(): number
  isStarting(): boolean
  /** Stops the processes that nobody needs. It is called now and then while there are replicas. */
  onSweep(): Promise<void>
  /** A newer state can be leased. */
  onAdvance(): void
  /** Stops the idle processes that still hold an earlier state, which may have erased data. */
  closeStale(): void
  /** Resolves when no lease is held or awaited. */
  stop(): Promise<void>
}

// Time

/** `Date` is one. */
export interface Clock {
  now(): number
}

/** A smaller offset shortens a request's life only a little, and may be the delay of a slow link. */
export const TOLERATED_OFFSET_MS = 10_000

/** The machine's clock, corrected if the validators' median is far from it. The fields are null without a quorum. */
export interface ValidatorsClock extends Clock {
  /** The validators' time minus the machine's. */
  readonly offsetMs: number | null
  /** What `now` adds to the machine's clock. */
  readonly correctionMs: number | null
}
