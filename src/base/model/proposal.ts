/**
 * A proposal is one validator's contribution to the next ledger: its users' inputs, its clock, its result of the last
 * execution, and the config changes that it approves. There is no leader. A ledger is merged from the proposals of at
 * least a quorum of validators.
 */

import type { ConfigApproval } from './config.ts'
import type { ExecutionResult } from './execution.ts'
import type { Hash, PublicKey } from './ids.ts'
import type { LedgerInput } from './ledger.ts'

/**
 * A user's signature over a node's login challenge. It proves to all nodes that the user was connected to that node.
 */
export interface UserProof {
  /** When the challenge ran out, ms since the epoch. */
  expiryMs: number
  /** 16 bytes. */
  nonce: Uint8Array
  /** ed25519 of the user over the UTF-8 challenge string, 64 bytes. */
  signature: Uint8Array
}

export interface ProposalUser {
  key: PublicKey
  proof: UserProof
}

export type ProposalInput = LedgerInput

/** A verified proposal with all its parts in hand. */
export interface Proposal {
  /** Hash of the signed payload. */
  hash: Hash
  validator: PublicKey
  seq: number
  /** The hash of the last closed ledger, on which the proposal builds. */
  lcl: Hash
  timeMs: number
  result: ExecutionResult
  /** The proposer's users, and the users in its forwards. */
  users: ProposalUser[]
  /** Each user's inputs in their own order. */
  inputs: ProposalInput[]
  /** The config changes that the proposer's operator approves, in the order of `compareApprovals`. */
  approvals: ConfigApproval[]
  /** The validators that the proposer finds slow, ascending. Absent if there are none. */
  slow?: PublicKey[]
  /** The approval lists of other validators. Absent if there are none. */
  carried?: ApprovalList[]
  /** Keeps users from guessing the proposal's hash. */
  salt?: Uint8Array
}

/** Approvals that a validator has signed apart from a proposal, so that any proposal may carry them. */
export interface ApprovalList {
  validator: PublicKey
  /** The list counts only while this config is in force. */
  configHash: Hash
  /** It counts in the ledgers up to this one, and in those that follow a ledger with a time up to `untilMs`. */
  untilSeq: number
  untilMs: number
  approvals: ConfigApproval[]
}

/** A validator's promise that its proposal for `seq` will carry this result of the ledger `lcl`. */
export type Attestation = Pick<Proposal, 'validator' | 'seq' | 'lcl' | 'result'>
