import type { ConsensusConfig } from './config.js'
import type { AgreedResult } from './execution.js'
import type { Hash, PublicKey } from './ids.js'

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
  /** Absent until a ledger has taken a batch of requests. */
  taken?: TakenLink
}

/** Names a record of the log of taken batches, and through it all earlier records. */
export interface TakenLink {
  hash: Hash
  /** That of the record. */
  untilMs: number
}

/** The batches of requests that one ledger has taken. */
export interface TakenRecord {
  seq: number
  /** The latest expiry of all batches in this record and the earlier ones. */
  untilMs: number
  ids: Hash[]
  /** Absent in the first record. */
  before?: TakenLink
}

/** A user's signature over an input container, and what the container says. */
export interface InputSignature {
  signature: Uint8Array
  nonce: bigint
  /** The last ledger that may take the input. */
  maxSeq: number
}

/** A user's signature over a batch of requests, and what the batch says. */
export interface BatchSignature {
  signature: Uint8Array
  networkId: Hash
  /** The time of the last ledger that may take the batch, ms since the epoch. */
  expiryMs: number
  /** 32 hex digits. */
  nonce: string
  /** The number of its messages. */
  requests: number
  /** Only a sole batch has this. Ledgers take at most one batch with each claim. */
  claim?: Hash
}

export interface LedgerInput {
  user: PublicKey
  id: Hash
  content: Uint8Array
  /** The last ledger that may take a forwarded input. It is 0 for the inputs of a validator's own users. */
  untilSeq: number
  /** The content of a signed input is its exact container, and its id is the hash of the signature. */
  signed?: InputSignature
  /** Present instead of `signed` if the content is a batch of requests. Its id is a hash of user and content. */
  batch?: BatchSignature
}

export interface Ledger {
  header: LedgerHeader
  hash: Hash
  /** Every connected user, ascending by key: idle ledgers then share one list. */
  users: PublicKey[]
  /** Grouped by user in an order that `closeLedger` draws; each user's in its own order. */
  inputs: LedgerInput[]
  /** The config that this ledger puts in force from seq + 1 on, or null if the config stays. */
  config: ConsensusConfig | null
}
