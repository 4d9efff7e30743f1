/**
 * The interface of the consensus core. The core is a pure state machine: the driver in src/engine/replication/driver feeds it
 * events, such as messages and expired timers, and performs the effects that it returns, such as signing a vote.
 */

import type {
  Attestation,
  Candidate,
  Certificate,
  ConsensusConfig,
  DedupRecord,
  ExecutionResult,
  Hash,
  Ledger,
  Proposal,
  PublicKey,
  Vote,
  VoteKind,
  VoteSet
} from '../base/model/index.ts'
import type { AbstentionReason } from './abstention.ts'
import type { LedgerTip } from './close-ledger.ts'

export interface ConsensusOptions {
  /** The wire version that a config puts in force. By default it is the newest. */
  wireOf?: ((config: ConsensusConfig) => number) | undefined
  /** This node's key. A node outside the UNL is an observer, which follows without voting. */
  self: PublicKey
  /** The config in force for the next ledger. */
  config: ConsensusConfig
  /** The last closed ledger. */
  tip: LedgerTip
  /** This validator's journaled messages for tip.seq + 1 or later. */
  journaled?: Journaled | null
  /** Why this validator may have to abstain after this start, such as a lost journal. */
  abstentionReasons?: readonly AbstentionReason[]
  /** The initial value of the 'clock' event. */
  latestMs?: number
  timeouts?: Timeouts
}

/**
 * 'min-pace' and 'idle-pace' are the shortest and the longest interval between ledgers. 'attest' ends the wait for the
 * others' attestations, which are signed statements of the last execution's result. 'confirm' starts when this
 * validator attests. When it expires, the validator proposes the next ledger even if no inputs are waiting.
 */
export type SchedulerTimerKind = 'min-pace' | 'idle-pace' | 'attest' | 'confirm'
/** 'open' ends the wait for a quorum to reach a round, and 'nominations' the coordinator's wait after that. */
export type RoundTimerKind = 'open' | 'nominations' | 'propose' | 'unanimity' | 'prevote' | 'precommit'
/** 'tick' repeats while a validator's message is late. Slow validators are detected by counting these ticks. */
export type TimerKind = SchedulerTimerKind | RoundTimerKind | 'resend' | 'tick'

export interface Timer {
  kind: TimerKind
  seq: number
  round: number
}

/** What the caller has measured. It only sets how long the core waits before it does without a validator. */
export interface Measures {
  /** From the close of a ledger to its result. */
  executionMs: number
  /** The time in which a message reaches a quorum. */
  delayMs: number
}

/**
 * The inputs of the core. The caller checks signatures first, and `validator` is the signer. This validator's proposals
 * and votes also come back as events, once they are in the journal.
 */
export type ConsensusEvent =
  | { type: 'executed'; seq: number; result: ExecutionResult; measures?: Measures }
  | { type: 'inputs-waiting' }
  | { type: 'proposal'; proposal: Proposal }
  /** A signed proposal has come, and its parts are being fetched or checked. */
  | { type: 'announcement'; validator: PublicKey; seq: number }
  | { type: 'attestation'; attestation: Attestation }
  | { type: 'vote'; vote: Vote }
  /** A vote came too late to count, but shows that its validator takes part. */
  | { type: 'late-vote'; validator: PublicKey }
  | { type: 'candidate'; candidate: Candidate }
  | { type: 'timer'; timer: Timer }
  /** An upper bound on the clocks of honest validators. It matters only during an abstention. */
  | { type: 'clock'; latestMs: number }
  /** The validator has told this process that it voted on no ledger after `seq`. It matters only during an abstention. */
  | { type: 'voted-until'; validator: PublicKey; seq: number }
  /** Older records of the deduplication log, newest first. The core checks them. Send held proposals again after it. */
  | { type: 'taken-records'; records: readonly DedupRecord[] }
  /** A ledger from a peer, whose certificate has been checked. */
  | { type: 'certified'; ledger: Ledger; certificate: Certificate }

/** A lock with all that its recovery needs: the ledger's content and the quorum of prevotes. */
export interface Lock {
  round: number
  ledger: Ledger
  proposals: Proposal[]
  /** Null for a pledge, the weak lock that comes with a prevote in round 0. */
  prevotes: VoteSet | null
}

/** What the caller has to do, in this order. */
export type ConsensusEffect =
  /** Make a proposal for `seq` from what is waiting, journal it, send it, and hand it back as an event. */
  | { type: 'propose'; seq: number; lcl: Hash; result: ExecutionResult; slow: PublicKey[] }
  /** Journal an attestation, sign it, send it, and hand it back as an event. */
  | { type: 'attest'; seq: number; lcl: Hash; result: ExecutionResult }
  /** Journal the vote (with `lock` when given), sign it, send it, and hand it back as an event. */
  | {
      type: 'vote'
      seq: number
      round: number
      kind: VoteKind
      hash: Hash | null
      proposals: Hash[]
      lock: Lock | null
      /** The sorted UNL in force for `seq`. The lock's signers are encoded as indices into it. */
      unl: readonly PublicKey[]
    }
  /** Sign and send a candidate, and hand it back as an event. */
  | {
      type: 'candidate'
      seq: number
      round: number
      hash: Hash
      proposals: Hash[]
      prevotes: VoteSet | null
      /** The sorted UNL in force for `seq`. */
      unl: readonly PublicKey[]
    }
  | { type: 'timer'; timer: Timer; delayMs: number }
  /** Fetch proposals from the validator whose vote or candidate names them. */
  | { type: 'fetch'; seq: number; proposals: Hash[]; from: PublicKey }
  /**
   * Resend this validator's proposal, its candidate of `round`, its votes of that round and the one before, and the
   * lock's precommit. Also hand them back as events, so that the core counts them after a restart. It ignores duplicates.
   */
  | { type: 'resend'; seq: number; round: number }
  /** The next ledger is certain to record this result of executing `seq`, so the outputs can be delivered now. */
  | { type: 'result-certain'; seq: number; result: ExecutionResult }
  /** The ledger is closed: persist it with its certificate, then deliver and execute. */
  | { type: 'close'; ledger: Ledger; certificate: Certificate }
  /** A validator signed two different proposals for one seq. */
  | { type: 'evidence'; first: Proposal; second: Proposal }
  /** A validator is at a later seq: ledgers are missing here. */
  | { type: 'behind'; seq: number; from: PublicKey }

/** This validator's messages as read back from the journal. They still bind it after a restart. */
export interface Journaled {
  seq: number
  attested?: ExecutionResult | undefined
  proposal: Proposal | null
  votes: { round: number; kind: VoteKind; hash: Hash | null }[]
  lock: Lock | null
}

export interface Timeouts {
  /** The longest wait for the last proposals, once a quorum of them is in hand, or for a coordinator's candidate, ms. */
  proposeMs: number
  /** Wait for a quorum for one value once a quorum of mixed prevotes is in hand, ms. */
  prevoteMs: number
  precommitMs: number
  /** Added for each round, ms. */
  stepMs: number
  maxMs: number
  /** The interval between resends while no ledger closes, ms. */
  resendMs: number
}

export const DEFAULT_TIMEOUTS: Timeouts = {
  proposeMs: 500,
  prevoteMs: 500,
  precommitMs: 500,
  stepMs: 250,
  maxMs: 10_000,
  resendMs: 1000
}
