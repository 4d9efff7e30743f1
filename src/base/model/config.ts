/**
 * The agreed config: the validators and the settings that all nodes of a network share. The genesis holds the first
 * config, and only a ledger can change it. A node's own settings are in src/config instead.
 */

import type { Hash, PublicKey } from './ids.ts'

/** An optional field is absent until it is used, so a config without any keeps its hash in all versions. */
export interface ConsensusConfig {
  /** Public keys of the validators, sorted, distinct, 1..128 of them. */
  unl: PublicKey[]
  /** Percent of the UNL that closes a ledger, 67..100. */
  threshold: number
  /** Longest time between two ledgers of an idle network, ms. */
  roundtimeMs: number
  /** Shortest time between two ledgers, ms. */
  minRoundtimeMs: number
  /** Input bytes in one ledger. */
  ledgerInputBytes: number
  /** Output bytes of one user in one execution. */
  userOutputBytes: number
  /** Output bytes of all users in one execution. */
  ledgerOutputBytes: number
  /**
   * Bytes that one node may send in one execution over the party line, on which the contracts of different nodes talk.
   */
  nplBytes: number
  /** Wall time of one execution, ms. */
  execTimeoutMs: number
  /** How many users without input a ledger may list. The contract can write to them too. */
  listeners: number
  /**
   * 1 if an answer that is sent before its ledger must tolerate as many Byzantine validators as the chain does. Read it
   * with `numberOf`.
   */
  strictAnswers?: number
  /** If set, hashes and receipts have a salted hash in place of `patch`, whose environment may hold secrets. */
  patchSalt?: string
  /** How the contract is run. Absent for `fdlist`. */
  interface?: 'hotpocket'
  /** Ledgers take only inputs that their users have signed. */
  signedOnly?: true
  /** The fields of patch.cfg that have no place above, as JSON. Consensus does not read them. */
  patch?: string
  /** The deployed program. */
  program?: Hash
  /** Present while `program` is on trial: the program that returns if it fails, or zeros for the original. */
  fallback?: Hash
  /** The version of the wire protocol that all validators support. It only rises. */
  wireVersion?: number
  /** The number of the last recovery: a ledger that replaced the UNL without a quorum. */
  recoveredAt?: number
}

/** The name of a number of the config. */
export type ConfigNumber = Exclude<
  keyof ConsensusConfig,
  'unl' | 'interface' | 'signedOnly' | 'patch' | 'patchSalt' | 'program' | 'fallback' | 'wireVersion' | 'recoveredAt'
>

/** A change of the config that the operator of a validator approves. It is made once a quorum approves the same. */
export type ConfigApproval =
  | { kind: 'add-validator'; key: PublicKey }
  | { kind: 'remove-validator'; key: PublicKey }
  | { kind: 'set'; name: ConfigNumber; value: number }
  | { kind: 'program'; hash: Hash }
  | { kind: 'wire'; version: number }

/** The definition of a network, from which every member computes the same `networkId`. */
export interface Genesis {
  contractId: string
  config: ConsensusConfig
  /** Root of the state that every member starts with. */
  stateRoot: Hash
}

/** A change of the config that at least one node approves, and that is not in force yet. */
export interface PendingChange {
  wish: ConfigApproval
  /** The current validators whose last proposal carried the approval, ascending. */
  supporters: PublicKey[]
  /** This node's operator approves it. */
  own: boolean
  /** Why this node does not propose it now. */
  heldBack?: string
}
