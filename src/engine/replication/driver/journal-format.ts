/**
 * The on-disk format of the consensus journal, and its parser. The file begins with an owner record that holds the
 * network id, the validator's key and a random salt. Each record is framed as mark, length, checksum and payload.
 *
 * The parser must tell two kinds of broken file apart:
 * - A torn write: a power cut interrupted the last write. Its messages were never sent, so it is safe to drop.
 * - Damage to data that had been synced. Its votes may have been sent, so the validator could now contradict them.
 *
 * The first record of each write has a different mark from the rest. If a valid first record follows a broken one, a
 * later write had begun, so the broken record had been synced and this is damage. Marks and checksums depend on the
 * salt, so that user data inside a record cannot be mistaken for a record.
 */

import {
  decodeCanonical,
  HASH_BYTES,
  hexToBytes,
  KEY_BYTES,
  PROPOSAL_LIMITS,
  unlessMalformed
} from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/journal.ts'
import { CHECKSUM_BYTES, checksumOf } from '../../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'

const VERSION = 5
/** Later versions have only added kinds of records. */
const VERSION_OLDEST = 2
/** Before each record: a mark, its length (u32, big-endian), and the first bytes of BLAKE3 over salt, length and payload. */
const OWNER_MARK = Buffer.from('hpj1')
const MARK_BYTES = OWNER_MARK.length
const LENGTH_BYTES = 4
export const SALT_BYTES = 16
const NO_SALT = new Uint8Array(0)
const FRAME_BYTES = MARK_BYTES + LENGTH_BYTES + CHECKSUM_BYTES
const SECTOR_BYTES = 512

export type JournalRecord = pb.JournalRecord

export class JournalError extends Error {
  override readonly name = 'JournalError'
}

export function encodeOwner(networkId: Hash, key: PublicKey, salt: Uint8Array): Uint8Array {
  const owner = {
    version: VERSION,
    networkId: hexToBytes(networkId, HASH_BYTES),
    key: hexToBytes(key, KEY_BYTES),
    salt
  }
  return frame(pb.JournalRecord.encode({ owner }), NO_SALT, OWNER_MARK)
}

/**
 * Returns the marks for the first record of a write and for its further records, which may reach the disk without the
 * first. Both derive from the secret salt, so that users cannot put them into their inputs.
 */
export function marksOf(salt: Uint8Array): { first: Uint8Array; next: Uint8Array } {
  if (salt.length === 0) return { first: OWNER_MARK, next: OWNER_MARK }
  return { first: salt.subarray(0, MARK_BYTES), next: salt.subarray(MARK_BYTES, 2 * MARK_BYTES) }
}

export function frame(payload: Uint8Array, salt: Uint8Array, mark: Uint8Array): Uint8Array {
  const length = Buffer.alloc(LENGTH_BYTES)
  length.writeUInt32BE(payload.length)
  return Buffer.concat([mark, length, checksumOf(salt, length, payload), payload])
}

/** The records after an owner record of an unknown version cannot be read. */
function isKnownVersion({ version, salt }: pb.JournalOwner): boolean {
  return version >= VERSION_OLDEST && version <= VERSION && salt.length === SALT_BYTES
}

export function checkOwner(record: JournalRecord, networkId: Hash, key: PublicKey): void {
  const { owner } = record
  if (owner === undefined || !isKnownVersion(owner)) {
    throw new JournalError(
      'the journal (hist/journal) was written by another version of hp-p2p: move it away. Do that on one validator at a time, because each then abstains for about a minute'
    )
  }
  // The key may have any length: a valid checksum does not prove that this program wrote it.
  if (Buffer.from(owner.key).toString('hex') !== key) {
    throw new JournalError(
      'the journal (hist/journal) belongs to another key: if hp.cfg or its key was replaced, put back the one with the old key, from a backup: see "A lost key" in docs/recovery.md. Only a copied directory that is to become another node needs `hp-p2p rekey`, which drops the journal'
    )
  }
  if (Buffer.from(owner.networkId).toString('hex') !== networkId) {
    throw new JournalError(
      'the journal (hist/journal) belongs to another network: restore the UNL and parameters of hp.cfg, or begin a new network in a new directory'
    )
  }
}

interface ParsedJournal {
  records: JournalRecord[]
  /** Bytes of the first record. */
  ownerLength: number
  /** Bytes up to the end of the last whole record. */
  length: number
  /** True if the bytes after `length` do not look like a torn write, so they may have held messages that were sent. */
  isEndDamaged: boolean
}

export function parseJournal(bytes: Uint8Array): ParsedJournal {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const records: JournalRecord[] = []
  let offset = 0
  let ownerLength = 0
  let salt: Uint8Array = NO_SALT
  let isEndDamaged = false
  while (offset < buffer.length) {
    const record = readRecord(buffer, offset, salt)
    if (record === null) {
      if (!isTorn(buffer, offset, salt)) {
        throw new JournalError(
          `the journal (hist/journal) is damaged at byte ${offset}, so this validator does not know how it has voted: move hist/journal away and start it again; it then abstains for about a minute`
        )
      }
      const sectorEnd = Math.ceil(buffer.length / SECTOR_BYTES) * SECTOR_BYTES
      isEndDamaged = !isCutShort(buffer, offset, salt) && !hasHole(buffer, offset, sectorEnd)
      break
    }
    records.push(record.record)
    offset = record.end
    // Only the first record names the salt. A rewrite gives the file a new one, which no later record may override.
    if (records.length > 1) continue
    ownerLength = offset
    const { owner } = record.record
    if (owner !== undefined && !isKnownVersion(owner)) break
    if (owner !== undefined) salt = owner.salt
  }
  return { records, ownerLength, length: offset, isEndDamaged }
}

/**
 * Returns every record that has a valid checksum, whatever lies between them. Votes may be missing, so these records
 * must never decide how the validator votes.
 */
export function readSoundRecords(bytes: Uint8Array): JournalRecord[] {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  // The owner record has a fixed length and ends with the salt, which damage to its other bytes leaves usable.
  let offset = encodeOwner('00'.repeat(HASH_BYTES), '00'.repeat(KEY_BYTES), new Uint8Array(SALT_BYTES)).length
  const salt = buffer.subarray(offset - SALT_BYTES, offset)
  const records: JournalRecord[] = []
  while (offset < buffer.length) {
    const found = readRecord(buffer, offset, salt)
    if (found !== null) records.push(found.record)
    const next = found?.end ?? findAnyRecord(buffer, offset, salt)
    if (next === undefined) break
    offset = next
  }
  return records
}

function findAnyRecord(buffer: Buffer, from: number, salt: Uint8Array): number | undefined {
  const offsets = Object.values(marksOf(salt)).map((mark) => findRecord(buffer, from, salt, mark))
  return offsets.filter((offset) => offset >= 0).sort((a, b) => a - b)[0]
}

function readRecord(buffer: Buffer, offset: number, salt: Uint8Array): { record: JournalRecord; end: number } | null {
  if (offset + FRAME_BYTES > buffer.length) return null
  const mark = buffer.subarray(offset, offset + MARK_BYTES)
  const { first, next } = marksOf(salt)
  if (!mark.equals(first) && !mark.equals(next)) return null
  const lengthBytes = buffer.subarray(offset + MARK_BYTES, offset + MARK_BYTES + LENGTH_BYTES)
  const length = lengthBytes.readUInt32BE()
  const start = offset + FRAME_BYTES
  if (length === 0 || length > PROPOSAL_LIMITS.messageBytes || start + length > buffer.length) return null
  const payload = buffer.subarray(start, start + length)
  if (!checksumOf(salt, lengthBytes, payload).equals(buffer.subarray(start - CHECKSUM_BYTES, start))) return null
  const options = { maxBytes: PROPOSAL_LIMITS.messageBytes, name: 'journal record' }
  const record = unlessMalformed(() => decodeCanonical(pb.JournalRecord, payload, options))
  return record === undefined ? null : { record, end: start + length }
}

/**
 * False when what follows a broken record rules out a power cut. Sectors reach the disk in any order, so records of the
 * same write may follow a hole.
 */
function isTorn(buffer: Buffer, offset: number, salt: Uint8Array): boolean {
  // Without the owner record there is no salt, so later records cannot be told from user data.
  if (salt.length === 0) return true
  const marks = marksOf(salt)
  if (findRecord(buffer, offset + 1, salt, marks.first) >= 0) return false
  const next = findRecord(buffer, offset + 1, salt, marks.next)
  return next < 0 || hasHole(buffer, offset, next)
}

/** True when the file ends within the record at `offset`. */
function isCutShort(buffer: Buffer, offset: number, salt: Uint8Array): boolean {
  const rest = buffer.subarray(offset)
  const begins = (mark: Uint8Array) => rest.subarray(0, MARK_BYTES).equals(mark.subarray(0, rest.length))
  if (!Object.values(marksOf(salt)).some(begins)) return false
  if (rest.length < FRAME_BYTES) return true
  const payload = rest.subarray(FRAME_BYTES)
  // A complete record also appears truncated if its length field is damaged. Its checksum tells the two cases apart.
  const checksum = (record: Uint8Array) => record.subarray(FRAME_BYTES - CHECKSUM_BYTES, FRAME_BYTES)
  const isWhole = Buffer.compare(checksum(frame(payload, salt, OWNER_MARK)), checksum(rest)) === 0
  return rest.readUInt32BE(MARK_BYTES) > payload.length && !isWhole
}

/** Where the next whole record with this mark begins, or -1. */
function findRecord(buffer: Buffer, from: number, salt: Uint8Array, mark: Uint8Array): number {
  let offset = buffer.indexOf(mark, from)
  while (offset >= 0 && readRecord(buffer, offset, salt) === null) offset = buffer.indexOf(mark, offset + 1)
  return offset
}

/** Looks for a sector of zeros. The first sector counts only after `from`, where the write may have begun. */
function hasHole(buffer: Buffer, from: number, to: number): boolean {
  let at = from
  for (let end = (Math.floor(from / SECTOR_BYTES) + 1) * SECTOR_BYTES; end <= to; end += SECTOR_BYTES) {
    if (buffer.subarray(at, end).every((byte) => byte === 0)) return true
    at = end
  }
  return false
}
