/**
 * A ledger is a block of the chain, and `seq` is its height. It holds the ordered inputs that the contract executes
 * next, and the agreed result of executing the ledger before it. protocols/ledger.md specifies the encoding and the
 * hashes.
 */

import type { ConsensusConfig } from './config.ts'
import type { AgreedResult } from './execution.ts'
import type { Hash, PublicKey } from './ids.ts'
import type { Input, InputKind } from './inputs/index.ts'
import type { Stop } from './stop.ts'

export interface LedgerHeader {
  networkId: Hash
  seq: number
  prevHash: Hash
  /** Agreed time, ms since the epoch; larger than the previous ledger's. */
  timeMs: number
  usersHash: Hash
  inputsHash: Hash
  /** The result of executing seq - 1. */
  result: AgreedResult
  /** How many proposals of the candidate carried the result. */
  support: number
  /** Hashes of the candidate's proposals, ascending. */
  proposals: Hash[]
  /** One of the proposals has a salt. Their hashes then make the ledger's secret, and must reach no user. */
  isSalted?: true
  /**
   * The link to the newest record of the deduplication log. It is absent until a ledger has included a batch of
   * requests.
   */
  taken?: DedupLink
  /** Present while inputs of earlier ledgers wait to run again. */
  retry?: RetryLink
}

/** Names a record of the deduplication log, and through it all earlier records. */
export interface DedupLink {
  hash: Hash
  /** The `untilMs` of the record. */
  untilMs: number
}

/** One record of the deduplication log: the ids of the batches of requests that one ledger has included. */
export interface DedupRecord {
  seq: number
  /** The latest expiry of all batches in this record and the earlier ones. */
  untilMs: number
  ids: Hash[]
  /** Absent in the first record. */
  before?: DedupLink
}

export type LedgerInput<Kind extends InputKind = InputKind> = Input<Kind> & {
  /** The last ledger that may take a forwarded input. It is 0 for the inputs of a validator's own users. */
  untilSeq: number
}

export interface Ledger {
  header: LedgerHeader
  hash: Hash
  /** Every connected user, ascending by key: idle ledgers then share one list. */
  users: PublicKey[]
  /** Grouped by user in an order that `closeLedger` draws; each user's in its own order. */
  inputs: LedgerInput[]
  /** The inputs of earlier ledgers that wait to run again. `workOf` tells which inputs this ledger runs. */
  retry?: Retry
  /** The config that this ledger puts in force from seq + 1 on, or null if the config stays. */
  config: ConsensusConfig | null
}

/** Inputs that an earlier ledger has taken, and that have had no effect yet. No user is in two groups. */
export interface RetryGroup {
  inputs: LedgerInput[]
  /** How many of the first inputs run in the group's next turn. */
  count: number
  /** The requests that the program must refuse without running them. Only a group of a single user has any. */
  stops: Stop[]
  /** From this ledger time on, the group gets one last turn. */
  untilMs: number
  /** The bytes that later ledgers may store for the group. At 0, it gets one last turn. */
  credit: number
  /** The `proposer` of the ledger that took the inputs. */
  proposer?: PublicKey
}

export interface Retry {
  /** In the order of their turns. */
  groups: RetryGroup[]
  /** Counts the ledgers that took new inputs while groups waited. */
  turn: number
  /** The validator from whose proposal this ledger has taken its new inputs, if it has any. */
  proposer?: PublicKey
}

/** What a header says of its ledger's groups. */
export interface RetryLink {
  hash: Hash
  /** The inputs that the ledger before has run are among the groups, so their users are told nothing yet. */
  repeats: boolean
  /** The ledger runs its first group. It then takes no new inputs. */
  runs: boolean
}
