/**
 * The domain types shared by the whole node. Hashes and public keys are lower-case hex strings (64 digits for 32
 * bytes), so that they can be compared and used as map keys; the codec turns them into bytes.
 */

/** BLAKE3-256 of domain-tagged bytes, 64 hex digits. */
export type Hash = string
/** An ed25519 public key, 64 hex digits. */
export type PublicKey = string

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
  /** Party line bytes that one node may send in one execution. */
  nplBytes: number
  /** Wall time of one execution, ms. */
  execTimeoutMs: number
  /** How many users without input a ledger may list. The contract can write to them too. */
  listeners: number
  /** How the contract is run. Absent for `fdlist`. */
  interface?: 'hotpocket'
  /** Ledgers take only inputs that their users have signed. */
  signedOnly?: true
  /** The fields of patch.cfg that have no place above, as JSON. Consensus does not read them. */
  patch?: string
  /** The deployed program. */
  program?: Hash
  /** The version of the wire that all validators speak. It only rises. */
  wireVersion?: number
  /** The number of the last recovery: a ledger that replaced the UNL without a quorum. */
  recoveredAt?: number
}

/** The name of a number of the config. */
export type ConfigNumber = Exclude<
  keyof ConsensusConfig,
  'unl' | 'interface' | 'signedOnly' | 'patch' | 'program' | 'wireVersion' | 'recoveredAt'
>

/** A change of the config that the operator of a validator wishes for. It is made once a quorum wishes for the same. */
export type ConfigWish =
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

/** Result of one execution as its node sees it. A failed execution keeps the state root before it and has no output. */
export interface ExecutionResult {
  status: 'ok' | 'failed'
  stateRoot: Hash
  outputsRoot: Hash
  /** The hash of `config`, or else of the config that the executed ledger has put in force. */
  configHash: Hash
  /** The config that the contract asks for. The ledger that agrees on the result puts it in force. */
  config?: ConsensusConfig
}

/**
 * Result of seq - 1 as a ledger agrees on it. It is `state-only` when the state and the config had enough support and
 * the outputs had not, and void when nothing had.
 */
export interface AgreedResult {
  status: 'ok' | 'failed' | 'void' | 'state-only'
  stateRoot: Hash
  outputsRoot: Hash
  /** The hash of the config in force from seq + 1 on. */
  configHash: Hash
}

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
}

/** A user's signature over an input container, and what the container says. */
export interface InputSignature {
  signature: Uint8Array
  nonce: bigint
  /** The last ledger that may take the input. */
  maxSeq: number
}

export interface LedgerInput {
  user: PublicKey
  id: Hash
  content: Uint8Array
  /** The last ledger that may take a forwarded input. It is 0 for the inputs of a validator's own users. */
  untilSeq: number
  /** The content of a signed input is its exact container, and its id is the hash of the signature. */
  signed?: InputSignature
}

export interface Ledger {
  header: LedgerHeader
  hash: Hash
  /** Every connected user, ascending by key: idle ledgers then share one list. */
  users: PublicKey[]
  /** Grouped by user in the order of hash(lcl, user key), which nobody can choose; each user's in its own order. */
  inputs: LedgerInput[]
  /** The config that this ledger puts in force from seq + 1 on, or null if the config stays. */
  config: ConsensusConfig | null
}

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
  lcl: Hash
  timeMs: number
  result: ExecutionResult
  /** The proposer's users, and the users in its forwarded batches. */
  users: ProposalUser[]
  /** Each user's inputs in their own order. */
  inputs: ProposalInput[]
  /** The config changes that the proposer's operator wishes for, in the order of `compareWishes`. */
  wishes: ConfigWish[]
  /** The validators that the proposer finds slow, ascending. Absent if there are none. */
  slow?: PublicKey[]
}

/** A validator's promise that its proposal for `seq` will carry this result of the ledger `lcl`. */
export type Attestation = Pick<Proposal, 'validator' | 'seq' | 'lcl' | 'result'>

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

/** One user's output of one execution. */
export interface UserOutput {
  user: PublicKey
  content: Uint8Array
}
