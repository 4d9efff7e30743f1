/**
 * The write-ahead log of this validator's proposals, votes and locks (`hist/journal`), which keeps it from equivocating
 * after a crash. A message is sent only after `flush` has synced it, so a torn last record was never sent and can be
 * dropped.
 *
 * Records only matter until their ledger is stored. A long journal is compacted by replacing the file atomically at the
 * next flush. `journal-format.ts` has the format, and `journaled.ts` gives the records their meaning.
 */

import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import * as pb from '../../../base/codec/pb/journal.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import type { SetAside } from '../../../base/util/set-aside.ts'
import type { JournalFile } from './journal-file.ts'
import {
  checkOwner,
  encodeOwner,
  frame,
  JournalError,
  type JournalRecord,
  marksOf,
  parseJournal,
  SALT_BYTES
} from './journal-format.ts'

export { type JournalFile, openJournalFile } from './journal-file.ts'
export { JournalError, type JournalRecord } from './journal-format.ts'

/** A journal longer than this is compacted after the next ledger closes. */
const RESET_BYTES = 4 * 1024 * 1024

/**
 * Inspects a journal file without changing it, while a node may be writing to it. Throws JournalError if the journal is
 * damaged or belongs to another node. File errors pass through.
 */
export async function inspectJournalFile(
  path: string,
  networkId: Hash,
  key: PublicKey
): Promise<{ records: number; bytes: number }> {
  const bytes = await readFile(path)
  const { records, length, isEndDamaged } = parseJournal(bytes)
  // The first record is written atomically, so no crash explains its loss.
  if (isEndDamaged || (records.length === 0 && bytes.length > 0))
    throw new JournalError(
      `the journal (hist/journal) cannot be read from byte ${length} on, so this validator abstains for a while after its next start`
    )
  if (records[0] !== undefined) checkOwner(records[0], networkId, key)
  return { records: records.length, bytes: bytes.length }
}

/** Buffers records, and appends or compacts them durably. */
export class Journal {
  readonly #file: JournalFile
  /** Encoded first record. */
  #owner: Uint8Array
  #salt: Uint8Array
  #length: number
  /** The length after the last compaction. */
  #lengthKept = 0
  /** True when the next write replaces the file. Truncating earlier would lose the last vote. */
  #mustReplace = false
  /** True from `eraseSoon` until the next ledger closes. */
  #mustErase = false
  /** True from that ledger until a flush has replaced the file. */
  #awaitsErasure = false
  #lastVote: JournalRecord['vote']
  /** Encoded records not yet written. */
  #pending: Uint8Array[] = []
  /** The hashes of the parts that were added since the start or the last compaction. Later records can name them. */
  readonly #parts = new Set<Hash>()
  #unsyncedResult: () => pb.JournalExecution | null = () => null
  /** The result that was added last, since the start or the last compaction. */
  #addedResult: pb.JournalExecution | null = null

  private constructor(file: JournalFile, owner: Uint8Array, salt: Uint8Array, length: number) {
    this.#file = file
    this.#owner = owner
    this.#salt = salt
    this.#length = length
  }

  /**
   * Reads the journal back. A torn last record is dropped, after the file has been copied to `aside`. `isNew` is true
   * if nothing was readable, as in an empty file. The file is closed when this rejects.
   *
   * A damaged end may have held a vote that was sent. The journal then gets a new salt, so that `noteJournal` treats it
   * as lost and the node abstains.
   *
   * @throws JournalError when it belongs to another key or network, or is damaged before its end
   */
  static async open(
    file: JournalFile,
    networkId: Hash,
    key: PublicKey,
    aside?: SetAside
  ): Promise<{ journal: Journal; records: JournalRecord[]; isNew: boolean }> {
    try {
      const bytes = await file.read()
      const { records, ownerLength, length, isEndDamaged } = parseJournal(bytes)
      const first = records[0]
      if (first !== undefined) checkOwner(first, networkId, key)
      if (length < bytes.length) {
        const cause = isEndDamaged ? 'and may have lost votes: check the disk for faults' : 'as after a power cut'
        await aside?.copy('journal', [bytes], `the journal cannot be read from byte ${length} on, ${cause}`)
      }
      const salt = (isEndDamaged ? undefined : first?.owner?.salt) ?? randomBytes(SALT_BYTES)
      const journal = new Journal(file, encodeOwner(networkId, key, salt), salt, length)
      journal.#lastVote = records.findLast(({ vote }) => vote !== undefined)?.vote
      if (first === undefined || isEndDamaged) await journal.#rewrite(records.slice(1))
      else {
        // The records will be resent, so they must be durable. The file is rewritten instead of synced, because after a
        // failed fsync the kernel marks unwritten pages as clean.
        await file.replace(Buffer.concat([journal.#owner, bytes.subarray(ownerLength, length)]))
      }
      return { journal, records: records.slice(1), isNew: first === undefined }
    } catch (error) {
      await file.close()
      throw error
    }
  }

  /** 32 random hex digits that identify this journal. */
  get salt(): string {
    return Buffer.from(this.#salt).toString('hex')
  }

  /**
   * Makes `add` first write the last execution result, if the ledger store has not synced it yet. The record that
   * follows may sign that result, and one sync then makes both durable.
   */
  carryResults(unsyncedResult: () => pb.JournalExecution | null): void {
    this.#unsyncedResult = unsyncedResult
  }

  /** Adds a record; `flush` makes it durable. */
  add(record: Partial<JournalRecord>): void {
    const execution = this.#unsyncedResult()
    if (execution !== null && execution !== this.#addedResult) this.#push({ execution })
    this.#addedResult = execution
    this.#lastVote = record.vote ?? this.#lastVote
    this.#push(record)
  }

  #push(record: Partial<JournalRecord>): void {
    const { first, next } = marksOf(this.#salt)
    const mark = this.#pending.length === 0 ? first : next
    this.#pending.push(frame(pb.JournalRecord.encode(record), this.#salt, mark))
  }

  /** Adds a part of a proposal under its hash, once. A user list stays the same for many ledgers. */
  addPart(name: Hash, part: Uint8Array): void {
    if (this.#parts.has(name)) return
    this.#parts.add(name)
    this.add({ part })
  }

  /** Returns once all added records are durable. */
  async flush(): Promise<void> {
    if (this.#pending.length === 0) return
    const bytes = Buffer.concat(this.#pending)
    this.#pending = []
    if (this.#mustReplace) {
      await this.#file.replace(Buffer.concat([this.#owner, bytes]))
      this.#length = this.#owner.length + bytes.length
      this.#lengthKept = this.#length
      this.#mustReplace = false
      this.#awaitsErasure = false
      return
    }
    await this.#file.append(bytes)
    await this.#file.sync()
    this.#length += bytes.length
  }

  /** True when everything is flushed, and the journal has grown enough for a compaction to pay. */
  get isLong(): boolean {
    return this.#pending.length === 0 && !this.#mustReplace && this.#length > 2 * this.#lengthKept + RESET_BYTES
  }

  /** Makes the next flush replace the file. The caller must add again the records that still bind this validator. */
  replaceOnNextFlush(): void {
    this.#mustReplace = true
    this.#parts.clear()
    this.#addedResult = null
  }

  /**
   * Schedules a compaction if the file is long. The records of a ledger are no longer needed once that ledger is
   * durable.
   */
  async ledgerClosed(): Promise<void> {
    if (this.#pending.length > 0) return
    // Nothing was flushed since the last request, so this node no longer votes, and no flush may ever come.
    if (this.#mustErase && this.#awaitsErasure) await this.#keepLastVote()
    if (this.#mustErase || this.#length > RESET_BYTES) this.replaceOnNextFlush()
    this.#awaitsErasure ||= this.#mustErase
    this.#mustErase = false
  }

  /** Has the records of closed ledgers dropped, however short the file is, because they hold users' inputs. */
  eraseSoon(): void {
    this.#mustErase = true
  }

  /** The last vote shows a later start whether the ledger store has fallen behind the journal. */
  async #keepLastVote(): Promise<void> {
    if (this.#lastVote !== undefined) this.#push({ vote: this.#lastVote })
    const bytes = Buffer.concat([this.#owner, ...this.#pending.splice(0)])
    if (bytes.length === this.#length) return
    await this.#file.replace(bytes)
    this.#length = bytes.length
  }

  async close(): Promise<void> {
    await this.#file.close()
  }

  async #rewrite(records: readonly JournalRecord[]): Promise<void> {
    for (const record of records) this.add(record)
    const bytes = Buffer.concat([this.#owner, ...this.#pending.splice(0)])
    await this.#file.replace(bytes)
    this.#length = bytes.length
  }
}
