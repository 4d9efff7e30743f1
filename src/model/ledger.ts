import type { ConsensusConfig } from './config.js'
import type { AgreedResult } from './execution.js'
import type { Hash, PublicKey } from './ids.js'
import type { Input, InputKind } from './inputs/index.js'
import type { Stop } from './stop.js'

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
  /** Absent until a ledger has taken a batch of requests. */
  taken?: DedupLink
  /** Present while inputs of earlier ledgers wait to run again. */
  retry?: RetryLink
}

/** Names a record of the log of taken batches, and through it all earlier records. */
export interface DedupLink {
  hash: Hash
  /** That of the record. */
  untilMs: number
}

/** The batches of requests that one ledger has taken. */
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
  /** Only a group of one user has any. */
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
