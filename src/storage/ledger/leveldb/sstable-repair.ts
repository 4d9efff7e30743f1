/**
 * Prepares damaged LevelDB tables (SSTables) for LevelDB's own repair. This file parses the table format, verifies each
 * block's checksum, and overwrites a damaged block with a valid empty one. Only the values in that block are lost, and
 * the ledger store then treats them like any other missing data.
 */

import { copyFile, open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { uncompress } from 'snappyjs'
import { LOST } from '../../../base/leveldb/file-names.ts'
import { syncDir } from '../../../base/util/durable-file.ts'
import { makeDirs, withOpen } from '../../../base/util/files.ts'
import { errorCodeOf, messageOf } from '../../../base/util/thrown.ts'
import { LedgerStoreError, REMEDY_DAMAGED } from '../errors.ts'

const FOOTER_BYTES = 48
const MAGIC = 0xdb4775248b80fb57n
/** A block's trailer holds the compression type, and a masked CRC-32C of the block and that type. */
const TRAILER_BYTES = 5
const RAW = 0
const SNAPPY = 1
const INDEX_BYTES_MAX = 64 * 1024 * 1024
const FILTER_NAME = 'filter.'

interface Block {
  offset: number
  /** The size without the trailer. */
  bytes: number
  isFilter: boolean
}

/**
 * Empties the damaged blocks in all tables of a LevelDB directory. LevelDB verifies no checksums, so garbage can abort
 * the process, even during a repair. No lock is needed, because only unusable blocks change. The original table is kept
 * in LevelDB's folder `lost`.
 *
 * @returns true if any block was damaged
 * @throws LedgerStoreError 'damaged' if the disk cannot read a table
 */
export async function emptyDamagedBlocks(
  path: string,
  read: (file: string) => Promise<Buffer> = readFile
): Promise<boolean> {
  let isDamaged = false
  for (const name of await readdir(path)) {
    if (!/\.(ldb|sst)$/.test(name)) continue
    const table = await read(join(path, name)).catch((error) => refuse(join(path, name), error))
    // LevelDB may have just deleted the table.
    if (table === null || !emptyBlocks(table)) continue
    isDamaged = true
    await copyToLost(path, name)
    await withOpen(open(join(path, name), 'r+'), async (file) => {
      await file.write(table, 0, table.length, 0)
      await file.sync()
    })
  }
  return isDamaged
}

/** Makes a durable copy. It has a name of its own, because LevelDB's repair may move the changed file there too. */
export async function copyToLost(path: string, name: string): Promise<void> {
  const copy = join(path, LOST, `${name}.original`)
  await makeDirs(join(path, LOST))
  await copyFile(join(path, name), copy)
  await withOpen(open(copy, 'r'), (file) => file.sync())
  await syncDir(join(path, LOST))
}

function refuse(file: string, error: unknown): null {
  if (errorCodeOf(error) === 'ENOENT') return null
  if (errorCodeOf(error) !== 'EIO') throw error
  const message = `The disk cannot read ${file} of the ledger store (${messageOf(error)}). ${REMEDY_DAMAGED}`
  throw new LedgerStoreError('damaged', message, { cause: error })
}

/**
 * Returns true if blocks were damaged. A file without a valid footer is skipped, because LevelDB drops it itself.
 *
 * @param table a file in the format of LevelDB's doc/table_format.md, which is changed in place
 */
function emptyBlocks(table: Buffer): boolean {
  const footer = table.length - FOOTER_BYTES
  if (footer < 0 || table.readBigUInt64LE(table.length - 8) !== MAGIC) return false
  const isInside = ({ offset, bytes }: Block): boolean => offset + bytes + TRAILER_BYTES <= footer
  const ends = new BlockReader(table.subarray(footer))
  const indexes = [readBlock(ends), readBlock(ends)].filter(isInside)
  const damaged = indexes.filter((block) => !isWhole(table, block))
  for (const index of indexes) {
    if (damaged.includes(index)) continue
    damaged.push(...blocksIn(contentOf(table, index)).filter((block) => isInside(block) && !isWhole(table, block)))
  }
  for (const block of damaged) empty(table, block)
  return damaged.length > 0
}

function readBlock(reader: BlockReader, isFilter = false): Block {
  return { offset: reader.number(), bytes: reader.number(), isFilter }
}

function isWhole(table: Buffer, { offset, bytes }: Block): boolean {
  return checksumOf(table.subarray(offset, offset + bytes + 1)) === table.readUInt32LE(offset + bytes + 1)
}

function empty(table: Buffer, { offset, bytes, isFilter }: Block): void {
  // Zeros make a block without entries, and set bits make a filter that matches every key.
  table.fill(isFilter ? 0xff : 0, offset, offset + bytes)
  table[offset + bytes] = RAW
  table.writeUInt32LE(checksumOf(table.subarray(offset, offset + bytes + 1)), offset + bytes + 1)
}

function contentOf(table: Buffer, { offset, bytes }: Block): Buffer {
  const content = table.subarray(offset, offset + bytes)
  return table[offset + bytes] === SNAPPY ? Buffer.from(uncompress(content, INDEX_BYTES_MAX)) : content
}

/** An index entry has three lengths (shared key, rest of the key, value), the rest of the key, and a block handle. */
function blocksIn(index: Buffer): Block[] {
  const blocks: Block[] = []
  const restarts = index.readUInt32LE(index.length - 4)
  const reader = new BlockReader(index.subarray(0, index.length - 4 * (restarts + 1)))
  while (!reader.isAtEnd) {
    reader.number()
    const keyBytes = reader.number()
    const valueBytes = reader.number()
    const isFilter = reader.take(keyBytes).toString('latin1').startsWith(FILTER_NAME)
    blocks.push(readBlock(new BlockReader(reader.take(valueBytes)), isFilter))
  }
  return blocks
}

class BlockReader {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }
  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length
  }
  /** A varint. */
  number(): number {
    let value = 0
    for (let factor = 1; ; factor *= 128) {
      const byte = this.#bytes[this.#at++] ?? 0
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
  }
  take(bytes: number): Buffer {
    this.#at += bytes
    return this.#bytes.subarray(this.#at - bytes, this.#at)
  }
}

/** The lookup table for the reversed Castagnoli polynomial. */
const CRC_TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1
  return crc
})

/** Computes a CRC-32C with LevelDB's mask, which rotates it by 15 bits and adds a constant. */
export function checksumOf(bytes: Uint8Array): number {
  let crc = ~0
  // Every start checks some megabytes, and an iterator would take several times as long.
  for (let at = 0; at < bytes.length; at++) {
    crc = (CRC_TABLE[(crc ^ (bytes[at] as number)) & 255] as number) ^ (crc >>> 8)
  }
  crc = ~crc
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0
}
