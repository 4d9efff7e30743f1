/**
 * The JSON types with which the admin API shows the validator list (UNL), the agreed config, and changes that wait for
 * a quorum of approvals. The field `wish` holds an approval.
 */

import type { ConsensusConfig, Hash, PendingChange, PublicKey } from '../../base/model/index.ts'

export interface PendingChangeView extends PendingChange {
  /** The validators that are no supporters, ascending. */
  missing: PublicKey[]
  /** The number of supporters that puts the change in force. */
  needed: number
}

export interface UnlRow {
  publicKey: PublicKey
  role: 'validator' | 'observer'
  /** True for this node's own row. */
  self: boolean
  connected: boolean
  /** Null if the node has not reported its progress. */
  synced: boolean | null
  seq: number | null
  /** The pending change of this node's membership. */
  change: 'add' | 'remove' | null
}

/** The UNL in force, and the nodes that could be added to it. */
export interface UnlView {
  /** This node's role. */
  role: 'validator' | 'observer'
  threshold: number
  quorum: { needed: number; present: number; validators: number }
  /** Ascending by key. */
  validators: UnlRow[]
  /** Nodes outside the UNL: connected observers, this node, and candidates that an approval names. */
  observers: UnlRow[]
  /** Changes of the UNL. */
  pending: PendingChangeView[]
}

/** The config that the network agrees on. */
export interface ConfigView {
  role: 'validator' | 'observer'
  /** The config in force for the next ledger. */
  agreed: ConsensusConfig
  /** The hash of the config in force, as ledgers carry it. */
  hash: Hash
  quorum: { needed: number; present: number; validators: number }
  /** Whether a quorum is in touch, if only through other validators. */
  reachesQuorum: boolean
  pending: PendingChangeView[]
}

/** Every change takes effect through a ledger, so `--force` is of no use without a quorum. */
export const NO_QUORUM_ADVICE =
  'No change takes effect while the network has no quorum: `hp-p2p status` names the missing validators, and says what to do'

/** Only the removed node knows these, and its operator need not approve. */
export const BEFORE_STOPPING =
  'Before that node stops for good, move its integrations, private files and scheduled backups.'

/** Completes a warning about two waiting nodes with one key. */
export const CLONE_ADVICE =
  'If a machine was cloned, stop `join` on one, and run it there with another directory, which gives it a key of its own'
