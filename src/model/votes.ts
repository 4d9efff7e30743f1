import type { Hash, PublicKey } from './ids.js'

export interface VoteSignature {
  validator: PublicKey
  /** ed25519, 64 bytes. */
  signature: Uint8Array
}

/** q votes of one kind in one attempt for one hash. */
export interface VoteSet {
  seq: number
  attempt: number
  hash: Hash
  signatures: VoteSignature[]
}

/** Proof that a ledger is closed: q precommits of one attempt, unless `isUnanimous`. */
export interface Certificate extends VoteSet {
  /** The signatures are the prevotes of all validators in attempt 0. */
  isUnanimous?: true
}

export type VoteKind = 'prevote' | 'precommit'

export interface Vote {
  validator: PublicKey
  seq: number
  attempt: number
  kind: VoteKind
  /** null is a vote for nil. */
  hash: Hash | null
  signature: Uint8Array
  /** For a prevote: hashes of the proposals that the ledger is built from; a hint, not signed. */
  proposals: Hash[]
}

/**
 * The ledger that the coordinator of an attempt >= 1 puts to the vote. Another validator's candidate is a nomination: it
 * shows the coordinator that validator's valid value.
 */
export interface Candidate {
  validator: PublicKey
  seq: number
  attempt: number
  hash: Hash
  proposals: Hash[]
  /** The quorum of earlier prevotes that made this ledger the sender's valid value, or null. */
  prevotes: VoteSet | null
}
