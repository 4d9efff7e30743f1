/**
 * The votes of consensus, which are Tendermint's prevotes and precommits, and the sets of signatures that are made of
 * them. q stands for the quorum. The messages' signatures are verified before they get these types.
 */

import type { Hash, PublicKey } from './ids.ts'

export interface VoteSignature {
  validator: PublicKey
  /** ed25519, 64 bytes. */
  signature: Uint8Array
}

/** q votes of one kind in one round for one hash. */
export interface VoteSet {
  seq: number
  round: number
  hash: Hash
  signatures: VoteSignature[]
}

/** Proof that a ledger is closed: q precommits of one round, unless `isUnanimous`. */
export interface Certificate extends VoteSet {
  /** The signatures are the prevotes of all validators in round 0. */
  isUnanimous?: true
}

export type VoteKind = 'prevote' | 'precommit'

export interface Vote {
  validator: PublicKey
  seq: number
  round: number
  kind: VoteKind
  /** null is a vote for nil. */
  hash: Hash | null
  signature: Uint8Array
  /** For a prevote: hashes of the proposals that the ledger is built from; a hint, not signed. */
  proposals: Hash[]
}

/**
 * The ledger that the coordinator (Tendermint's proposer) of a round >= 1 puts to the vote. The other validators send
 * the same message to tell the coordinator their valid value (Tendermint's validValue). It is then called a nomination.
 */
export interface Candidate {
  validator: PublicKey
  seq: number
  round: number
  hash: Hash
  proposals: Hash[]
  /** The quorum of earlier prevotes that made this ledger the sender's valid value, or null. */
  prevotes: VoteSet | null
}
