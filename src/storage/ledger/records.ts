/**
 * The layer between the ledger store's queries and LevelDB. A ledger is spread over several keys (see keys.ts). This
 * file puts it together again, and verifies each part against its hash, so that damage on the disk is never served as
 * data.
 */

import {
  bytesToHex,
  CodecError,
  configHashOf,
  decodeConsensusConfig,
  decodeLedgerBody,
  decodeOutputList,
  decodeRecordParts,
  EMPTY_USERS_HASH,
  encodeRecordParts,
  encodeUsersPart,
  HASH_BYTES,
  inputsHashOf,
  retryHashOf,
  usersHashOf
} from '../../base/codec/index.ts'
import { blake3Hex } from '../../base/crypto/index.ts'
import type { ConsensusConfig, Hash, Ledger, LedgerHeader, PublicKey, UserOutput } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { LedgerStoreError, REMEDY_DAMAGED } from './errors.ts'
import { decodeSeq, KEYS } from './keys.ts'
import type { LedgerDb } from './leveldb/db.ts'
import { decodeLinkRecord, type LedgerEntry } from './link-record.ts'

/** How many configs are kept decoded. */
const CONFIGS_CACHED = 16
/** A walk along the chain reads each entry three times: for itself, for the next UNL, and for the previous outputs. */
const ENTRIES_CACHED = 8

/**
 * Reads and cross-checks the database's values. Missing data reads as null. Inconsistent data throws a LedgerStoreError
 * 'damaged' that names the ledger.
 */
export class LedgerTable {
  readonly #db: LedgerDb
  readonly #configs = new BoundedMap<Hash, ConsensusConfig>(CONFIGS_CACHED)
  /** Entries by the digest of their bytes. The bytes are read again each time, so the cache hides no damage. */
  readonly #entries = new BoundedMap<Hash, LedgerEntry>(ENTRIES_CACHED)
  #users: { hash: Hash; keys: PublicKey[]; bytes: Uint8Array } | null = null

  constructor(db: LedgerDb) {
    this.#db = db
  }

  async entry(seq: number): Promise<LedgerEntry | null> {
    return (await this.#read(seq))?.entry ?? null
  }

  /** The users and inputs of an entry, checked against its header. */
  async body({ header, hash, config }: LedgerEntry): Promise<Ledger> {
    const { users, inputs } = await this.#bodyOf(header)
    return {
      header,
      hash,
      users: [...users.keys],
      inputs: inputs.list,
      ...(inputs.retry && { retry: inputs.retry }),
      config
    }
  }

  /** Starts to read a link record, which is small. The returned function adds the body, and gives the whole record. */
  prefetch(seq: number): () => Promise<Uint8Array | null> {
    const link = this.#read(seq)
    // The caller may stop before this record.
    link.catch(() => {})
    return async () => {
      const found = await link
      if (found === null) return null
      const { users, inputs } = await this.#bodyOf(found.entry.header)
      const parts = decodeRecordParts(found.bytes)
      return encodeRecordParts({ ...parts, body: Buffer.concat([users.bytes, inputs.bytes]) })
    }
  }

  /** Exact bytes of the record without its body. */
  async linkRecord(seq: number): Promise<Uint8Array | null> {
    return (await this.#read(seq))?.bytes ?? null
  }

  /** LevelDB misses some damage, so each record is checked against its digest in the hash index. */
  async #read(seq: number): Promise<{ bytes: Uint8Array; entry: LedgerEntry } | null> {
    const bytes = await this.#db.get(KEYS.ledger(seq))
    if (bytes === null) return null
    const name = `ledger ${seq}`
    const digest = blake3Hex(bytes)
    const entry = this.#entries.touch(digest, () => this.#reading(name, () => decodeLinkRecord(bytes)))
    if (entry.header.seq !== seq) throw this.damaged(name, `it says that it is ledger ${entry.header.seq}`)
    const indexed = decodeSeq(await this.#db.get(KEYS.hash(entry.hash)))
    if (indexed?.seq !== seq || indexed.hash !== digest) {
      // The ledger may have been pruned between the two reads.
      if (!(await this.#db.has(KEYS.ledger(seq)))) return null
      throw this.damaged(name, 'it is not what the hash index says')
    }
    return { bytes, entry }
  }

  async #bodyOf(header: LedgerHeader) {
    const name = `ledger ${header.seq}`
    const users = await this.#usersOf(header)
    const bytes = (await this.#db.get(KEYS.inputs(header.seq))) ?? new Uint8Array(0)
    const { inputs: list, retry } = this.#reading(name, () => decodeLedgerBody(Buffer.concat([users.bytes, bytes])))
    if (inputsHashOf(list) !== header.inputsHash || (retry && retryHashOf(retry)) !== header.retry?.hash)
      throw this.damaged(name, 'its inputs are not those of its header')
    return { users, inputs: { list, retry, bytes } }
  }

  async config(hash: Hash): Promise<ConsensusConfig | null> {
    const known = this.#configs.get(hash)
    if (known !== undefined) return known
    const bytes = await this.#db.get(KEYS.config(hash))
    if (bytes === null) return null
    const config = this.#reading(`config ${hash}`, () => decodeConsensusConfig(bytes))
    if (configHashOf(config) !== hash) throw this.damaged(`config ${hash}`, 'it has another hash')
    this.#configs.set(hash, config)
    return config
  }

  /** Hash of the config that the last milestone up to `seq` puts in force; null when there is none. */
  async milestoneConfig(seq: number): Promise<Hash | null> {
    for await (const last of this.#db.seqs(KEYS.allMilestones, { from: 0, to: seq, reverse: true, limit: 1 })) {
      const bytes = await this.#db.get(KEYS.milestone(last))
      return this.#reading(`milestone ${last}`, () => bytesToHex(bytes ?? new Uint8Array(0), HASH_BYTES))
    }
    return null
  }

  async outputs(seq: number): Promise<UserOutput[] | null> {
    const bytes = await this.#db.get(KEYS.outputs(seq))
    return bytes === null ? null : this.#reading(`outputs of ledger ${seq}`, () => decodeOutputList(bytes))
  }

  /** The seq that the index has for a hash, which the caller must check against the ledger. */
  async seqOf(hash: Hash): Promise<number | null> {
    const bytes = await this.#db.get(KEYS.hash(hash))
    if (bytes === null) return null
    const indexed = decodeSeq(bytes)
    if (indexed === null) throw this.damaged(`ledger ${hash}`, 'its entry in the hash index cannot be read')
    return indexed.seq
  }

  damaged(name: string, what: string, cause?: unknown): LedgerStoreError {
    const message = `The ledger store ${this.#db.path} is damaged: ${name}: ${what}. ${REMEDY_DAMAGED}`
    return new LedgerStoreError('damaged', message, { cause })
  }

  async #usersOf(header: LedgerHeader): Promise<{ keys: PublicKey[]; bytes: Uint8Array }> {
    const hash = header.usersHash
    if (hash === EMPTY_USERS_HASH) return { keys: [], bytes: encodeUsersPart([]) }
    if (this.#users?.hash === hash) return this.#users
    const name = `users of ledger ${header.seq}`
    const bytes = await this.#db.get(KEYS.users(hash))
    if (bytes === null) throw this.damaged(name, 'the list is missing')
    const { users: keys } = this.#reading(name, () => decodeLedgerBody(bytes))
    if (usersHashOf(keys) !== hash) throw this.damaged(name, 'they are not those of its header')
    this.#users = { hash, keys, bytes }
    return this.#users
  }

  #reading<T>(name: string, read: () => T): T {
    try {
      return read()
    } catch (error) {
      if (error instanceof CodecError) throw this.damaged(name, error.message, error)
      throw error
    }
  }
}
