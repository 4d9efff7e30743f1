import { Key } from 'interface-datastore'
import type { Hash } from '../../base/model/index.ts'

/**
 * Layout of the database:
 *
 *     /layout            the storage format, decimal (storage-format.ts)
 *     /genesis           Genesis
 *     /tip               seq (8 bytes, big-endian), hash
 *     /first             seq (8 bytes) of the oldest ledger kept; 1 if absent
 *     /earlier/<seq>     seq (8 bytes) of the first ledger of a range that is kept before a gap, and ends with <seq>
 *     /ledger/<seq>      LedgerRecord with an empty body; below first: of first - 1, the base, and of milestones
 *     /milestone/<seq>   hash of the config that ledger seq puts in force, for each ledger that changes it
 *     /inputs/<seq>      LedgerBody without users; absent when the ledger has no inputs
 *     /execution/<seq>   ExecutionRecord: attempts, own result, and the users who were told
 *     /outputs/<seq>     OutputList, the body of that record; agreed for every ledger below the tip
 *     /activity/<seq>    checksum, and a byte of flags for each of the 1,024 ledgers up to seq; a cache (activity.ts)
 *     /taken/<seq>       DedupRecord of a ledger with batches of requests; kept by their expiry, not by the history
 *     /hash/<hash>       seq (8 bytes), BLAKE3-256 of the value of /ledger/<seq>, that of the genesis without
 *     /users/<hash>      LedgerBody without inputs, once for all ledgers with these users
 *     /users-until/<h>   seq (8 bytes) of the last ledger with these users; absent while the tip has them
 *     /config/<hash>     ConsensusConfig, of the genesis and of every milestone
 *     /meta/<name>       small values of the node
 *
 * The genesis lies once more beside the database (genesis-file.ts). <seq> has 16 decimal digits, so that keys sort by seq.
 */
const key = (path: string) => new Key(path, false)
/** Pads a ledger number, so that keys sort by it. */
export const seqDigits = (seq: number) => String(seq).padStart(16, '0')

export const KEYS = {
  root: key('/'),
  layout: key('/layout'),
  genesis: key('/genesis'),
  tip: key('/tip'),
  first: key('/first'),
  earlier: (seq: number) => key(`/earlier/${seqDigits(seq)}`),
  ledger: (seq: number) => key(KEY_TEXTS.ledger(seq)),
  inputs: (seq: number) => key(`/inputs/${seqDigits(seq)}`),
  execution: (seq: number) => key(`/execution/${seqDigits(seq)}`),
  outputs: (seq: number) => key(`/outputs/${seqDigits(seq)}`),
  activity: (seq: number) => key(`/activity/${seqDigits(seq)}`),
  taken: (seq: number) => key(`/taken/${seqDigits(seq)}`),
  hash: (hash: Hash) => key(KEY_TEXTS.hash(hash)),
  milestone: (seq: number) => key(`/milestone/${seqDigits(seq)}`),
  users: (hash: Hash) => key(`/users/${hash}`),
  usersUntil: (hash: Hash) => key(`/users-until/${hash}`),
  config: (hash: Hash) => key(`/config/${hash}`),
  meta: (name: string) => key(`/meta/${name}`),
  allEarlier: key('/earlier'),
  allLedgers: key('/ledger'),
  allInputs: key('/inputs'),
  allExecutions: key('/execution'),
  allOutputs: key('/outputs'),
  allTaken: key('/taken'),
  allHashes: key('/hash'),
  allMilestones: key('/milestone'),
  allUsers: key('/users'),
  allUsersUntil: key('/users-until')
}

/** The text of a key, for reads of thousands. A `Key` would encode it, only to decode it again. */
export const KEY_TEXTS = {
  ledger: (seq: number) => `/ledger/${seqDigits(seq)}`,
  hash: (hash: Hash) => `/hash/${hash}`
}

/** 8 bytes, big-endian, then the hash if there is one. */
export function encodeSeq(seq: number, hash: Hash = ''): Uint8Array {
  const bytes = Buffer.allocUnsafe(8 + hash.length / 2)
  bytes.writeBigUInt64BE(BigInt(seq))
  bytes.write(hash, 8, 'hex')
  return bytes
}

/** The opposite of `encodeSeq`; null when the bytes have another length. */
export function decodeSeq(bytes: Uint8Array | null): { seq: number; hash: Hash } | null {
  if (bytes === null || (bytes.length !== 8 && bytes.length !== 40)) return null
  const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes)
  const seq = buffer.readUInt32BE(0) * 2 ** 32 + buffer.readUInt32BE(4)
  return Number.isSafeInteger(seq) ? { seq, hash: buffer.toString('hex', 8) } : null
}
