/**
 * The format of a receipt: a proof that a network gave a certain answer to a signed request, which anybody can verify
 * offline. It leads from the genesis through each change of the validators to the certificate of a ledger, and from
 * there by a Merkle path to the answer. Receipts are plain JSON. protocols/receipts.md specifies them.
 */

import type { Hash, PublicKey } from './ids.ts'

export type AnswerKind = 'text' | 'json' | 'bytes' | 'error'

/** The contract's answer to one signed request. */
export interface RequestAnswer {
  kind: AnswerKind
  payload: Uint8Array
}

/** Bytes as text if they are UTF-8, and otherwise in base64. */
export type ReceiptBytes = { text: string } | { base64: string }

/** A ledger with its certificate. All bytes are in base64. */
export interface ReceiptLink {
  /** The bytes that the ledger's hash is made of: its header, or the summary of that. */
  header: string
  /** The round in which the ledger closed. It is `unanimous` if the signatures are the prevotes of all validators. */
  attempt: number | 'unanimous'
  /** One for each validator, in the order of the UNL; empty for one that did not sign. A recovery has none. */
  signatures: string[]
}

/** A ledger that changed the validators or their quorum. */
export interface ReceiptMilestone extends ReceiptLink {
  /** The config that it put in force. */
  config: string
}

/** What all receipts of one ledger share. */
export interface LedgerProof {
  /** The ledger that ran the requests, and its time. */
  seq: number
  timeMs: number
  /** The salted hash of all other outputs of that ledger. */
  rest: Hash
  /** The genesis, in base64. */
  genesis: string
  /** The config that the ledger ran with, in base64. It is left out if it is that of the last milestone, or else of the genesis. */
  config?: string
  /** They lead from the validators of the genesis to those who signed `next`. */
  milestones: ReceiptMilestone[]
  /** The ledger that agrees on the answers. */
  next: ReceiptLink
}

/** The place of one request among the answers of its ledger. */
export interface AnswerPath {
  /** It tells this request from all others, also from those with the same words. */
  id: Hash
  /** The contract got the request without a frame. Its answer is all else that the user was sent in that ledger. */
  raw?: true
  /** The siblings from the leaf up, in base64, each after `L` or `R` for its side. */
  path: string[]
}

/** The receipts of one batch without repetitions, as a node sends them. `buildReceipts` makes receipts of it. */
export interface BatchProof {
  ledger: LedgerProof
  /** One for each request of the batch. */
  paths: AnswerPath[]
}

/** A self-contained proof that a network gave this answer to this request. */
export interface Receipt extends AnswerPath {
  format: 'hp-p2p/receipt/1'
  network: Hash
  user: PublicKey
  request: ReceiptBytes
  /** Null if the contract gave no answer. */
  answer: (ReceiptBytes & { kind: AnswerKind }) | null
  ledger: LedgerProof
}
