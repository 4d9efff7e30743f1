/**
 * The answers record is the entry of an execution's output list that pairs signed requests with their answers. It holds
 * the leaves of a Merkle tree, from which a node computes the outputs root and the path for each receipt. See
 * protocols/receipts.md.
 */
import { taggedHash, toHex } from '../../crypto/index.ts'
import type { Hash } from '../../model/index.ts'
import { HASH_BYTES, hashToBytes } from '../canonical.ts'
import { AnswerHashes, type AnswersContext } from './answer-hashes.ts'

export const answerHashes = new AnswerHashes((domain, ...parts) => hashToBytes(taggedHash(domain, ...parts)))

const PREFIX = Buffer.from('hp-p2p/answers/1')
const HEAD = { seq: 16, timeMs: 24, configHash: 32, salt: 64, bytes: 96 }
const ROW = { form: 32, start: 33, end: 37, bytes: 41 }

export interface AnswerRow {
  /** See `formOf`. */
  form: number
  /** Where the frame with the answer lies in the user's output. Both are 0 if there is no such frame. */
  start: number
  end: number
}

/** A record has one row for each request, in the ledger's order. It points to the answers and holds no copy of them. */
export class AnswersRecord {
  readonly bytes: Buffer
  readonly size: number
  /** The tree above the leaves, from their parents up. A level is one buffer, which spares the garbage collector. */
  #levels: Buffer[] | null = null

  private constructor(bytes: Buffer) {
    this.bytes = bytes
    this.size = (bytes.length - HEAD.bytes) / ROW.bytes
  }

  /** Every row must be set before the record is used. */
  static create(size: number, { seq, timeMs, configHash }: AnswersContext, salt: Hash): AnswersRecord {
    const bytes = Buffer.alloc(HEAD.bytes + size * ROW.bytes)
    bytes.set(PREFIX)
    bytes.writeBigUInt64BE(BigInt(seq), HEAD.seq)
    bytes.writeBigUInt64BE(BigInt(timeMs), HEAD.timeMs)
    bytes.set(configHash, HEAD.configHash)
    bytes.write(salt, HEAD.salt, 'hex')
    return new AnswersRecord(bytes)
  }

  /** A list's root is needed several times, so a content that is still in use keeps its tree. */
  static readonly #opened = new WeakMap<Uint8Array, AnswersRecord>()

  /** Returns null for bytes that are no record. They must not change afterwards. */
  static open(content: Uint8Array): AnswersRecord | null {
    const known = AnswersRecord.#opened.get(content)
    if (known !== undefined) return known
    const record = new AnswersRecord(Buffer.from(content.buffer, content.byteOffset, content.length))
    if (!Number.isInteger(record.size) || record.size < 1 || !PREFIX.equals(content.subarray(0, PREFIX.length)))
      return null
    const { seq, timeMs } = record.context
    if (!Number.isSafeInteger(seq) || !Number.isSafeInteger(timeMs)) return null
    // Weak entries are costly to collect, and a lone leaf has no tree.
    if (record.size > 1) AnswersRecord.#opened.set(content, record)
    return record
  }

  get context(): AnswersContext {
    return {
      seq: Number(this.bytes.readBigUInt64BE(HEAD.seq)),
      timeMs: Number(this.bytes.readBigUInt64BE(HEAD.timeMs)),
      configHash: this.bytes.subarray(HEAD.configHash, HEAD.salt)
    }
  }

  setRow(index: number, leaf: Uint8Array, { form, start, end }: AnswerRow): void {
    const at = HEAD.bytes + index * ROW.bytes
    this.bytes.set(leaf, at)
    this.bytes[at + ROW.form] = form
    this.bytes.writeUInt32BE(start, at + ROW.start)
    this.bytes.writeUInt32BE(end, at + ROW.end)
  }

  row(index: number): AnswerRow {
    const at = HEAD.bytes + index * ROW.bytes
    const { bytes } = this
    return {
      form: bytes.readUInt8(at + ROW.form),
      start: bytes.readUInt32BE(at + ROW.start),
      end: bytes.readUInt32BE(at + ROW.end)
    }
  }

  /** The outputs root of the list that holds this record. @param rest the hash of that list */
  rootWith(rest: Hash): Hash {
    const top = this.#node(this.#tree().length, 0) as Uint8Array
    return toHex(answerHashes.root(this.context, top, hashToBytes(rest)))
  }

  /** The siblings from a leaf up to the top of the tree, in the form of `AnswerPath`. */
  path(index: number): string[] {
    const path: string[] = []
    for (let level = 0; level < this.#tree().length; level++) {
      const at = index >> level
      const sibling = this.#node(level, at ^ 1)
      if (sibling !== undefined) path.push((at & 1 ? 'L' : 'R') + Buffer.from(sibling).toString('base64'))
    }
    return path
  }

  /** Level 0 holds the leaves. */
  #node(level: number, index: number): Uint8Array | undefined {
    const bytes = level === 0 ? this.bytes : (this.#levels?.[level - 1] as Buffer)
    const at = level === 0 ? HEAD.bytes + index * ROW.bytes : index * HASH_BYTES
    return at < bytes.length ? new Uint8Array(bytes.buffer, bytes.byteOffset + at, HASH_BYTES) : undefined
  }

  /** A node without a sibling moves up unchanged. */
  #tree(): Buffer[] {
    if (this.#levels !== null) return this.#levels
    const levels: Buffer[] = []
    this.#levels = levels
    for (let count = this.size; count > 1; count = Math.ceil(count / 2)) {
      const parents = Buffer.allocUnsafe(Math.ceil(count / 2) * HASH_BYTES)
      for (let index = 0; index < count; index += 2) {
        const left = this.#node(levels.length, index) as Uint8Array
        const right = this.#node(levels.length, index + 1)
        parents.set(right === undefined ? left : answerHashes.pair(left, right), (index / 2) * HASH_BYTES)
      }
      levels.push(parents)
    }
    return levels
  }
}
