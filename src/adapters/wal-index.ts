/**
 * Writes the WAL-index (the `-shm` file) of an SQLite database whose write-ahead log is empty.
 *
 * Each connection keeps a page cache, and a private copy of the index header that it saw last. When a transaction begins,
 * it compares that copy with the shared header, and drops its cache only if they differ. So whoever changes the database
 * from outside must leave a header that no open connection has seen. `PRAGMA wal_checkpoint(TRUNCATE)` does so with new,
 * random salts. We write the same index as that checkpoint, but put an agreed number, the generation, into the salts, so that the
 * file is equal on all nodes.
 *
 * Invariant for callers: a generation that an open connection may have seen is never written again for other content.
 *
 * Zeroing the index is not enough. SQLite's recovery then rebuilds the same header each time, and every connection but
 * the one that ran the recovery goes on with stale pages.
 *
 * sqlite.org/walformat.html, section 2.1, has the layout. Numbers are in the machine's byte order, which is little-endian
 * on every platform that a node runs on.
 */
import { INDEX_HEAD_BYTES, INDEX_VERSION } from '../sdk/node/committed-pages.ts'

/** The size of an index for up to 4,062 frames. */
export const INDEX_BYTES = 32_768

const OFFSET = { isInit: 12, pageSize: 14, pageCount: 20, salts: 32, checksum: 40, readMarks: 100 }
/** A generation takes this many of the eight bytes of the two salts. */
export const GENERATION_BYTES = 6
const READ_MARKS = 5
const READ_MARK_NOT_USED = 0xffff_ffff

export type Checksum = [number, number]

/** Continues the checksum that SQLite uses for the log and its index (sqlite.org/fileformat2.html, section 4.2). */
export function updateChecksum([first, second]: Checksum, bytes: Buffer, isBigEndian: boolean): Checksum {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = 0; at < bytes.length; at += 8) {
    first = (first + words.getUint32(at, !isBigEndian) + second) >>> 0
    second = (second + words.getUint32(at + 4, !isBigEndian) + first) >>> 0
  }
  return [first, second]
}

export interface DatabaseShape {
  pageBytes: number
  pageCount: number
}

export function encodeEmptyIndex({ pageBytes, pageCount }: DatabaseShape, generation: number): Buffer {
  const index = Buffer.alloc(INDEX_BYTES)
  index.writeUInt32LE(INDEX_VERSION, 0)
  index.writeUInt8(1, OFFSET.isInit)
  // The field has 16 bits, so 1 stands for 65,536.
  index.writeUInt16LE(pageBytes === 65_536 ? 1 : pageBytes, OFFSET.pageSize)
  index.writeUInt32LE(pageCount, OFFSET.pageCount)
  index.writeUIntBE(generation, OFFSET.salts, GENERATION_BYTES)
  const [first, second] = updateChecksum([0, 0], index.subarray(0, OFFSET.checksum), false)
  index.writeUInt32LE(first, OFFSET.checksum)
  index.writeUInt32LE(second, OFFSET.checksum + 4)
  index.copy(index, INDEX_HEAD_BYTES, 0, INDEX_HEAD_BYTES)
  // A checkpoint leaves the first two read marks at frame 0.
  for (let mark = 2; mark < READ_MARKS; mark++) index.writeUInt32LE(READ_MARK_NOT_USED, OFFSET.readMarks + 4 * mark)
  return index
}

/** Returns null unless `encodeEmptyIndex` has made this index. */
export function decodeGeneration(index: Buffer, shape: DatabaseShape): number | null {
  if (index.length !== INDEX_BYTES) return null
  const generation = index.readUIntBE(OFFSET.salts, GENERATION_BYTES)
  return index.equals(encodeEmptyIndex(shape, generation)) ? generation : null
}
