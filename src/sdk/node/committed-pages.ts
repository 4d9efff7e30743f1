/**
 * Finds the committed pages of SQLite's write-ahead log, as a checkpoint does: by the log's index, the file `-shm`.
 * write-ahead-log.ts sends these pages to the node, which then need not scan a large database for changes. The adapters
 * (src/adapters/wal.ts) move them into the database, because the log's random salts differ between nodes.
 *
 * The log alone cannot tell where it ends. Before version 3.50.2, SQLite commits frames without their salt and checksum
 * once a savepoint with spilled pages has been rolled back. sqlite.org/walformat.html has both formats.
 */

export const LOG_HEAD_BYTES = 32
export const FRAME_HEAD_BYTES = 24

export const INDEX_VERSION = 3_007_000
/** The index begins with two copies of its header. They differ if a writer died between them. */
export const INDEX_HEAD_BYTES = 48
/**
 * Each block of the index lists the page numbers of this many frames. In the first block, the headers take some slots.
 */
const BLOCK = { bytes: 32_768, frames: 4096, headerSlots: 34 }

export interface Committed {
  pageBytes: number
  /** The size of the database after the last commit. */
  pageCount: number
  /** The newest content of each page, by its number from 1. */
  pages: Map<number, Buffer>
}

/** Returns the size of the log's pages, or null if its header names none. */
export function pageBytesOf(log: Buffer): number | null {
  const bytes = log.length < LOG_HEAD_BYTES ? 0 : log.readUInt32BE(8)
  return bytes >= 512 && bytes <= 65_536 && (bytes & (bytes - 1)) === 0 ? bytes : null
}

/** Returns the offset at which the index has a frame's page number. */
export function slotOf(frame: number): number {
  const place = frame + BLOCK.headerSlots
  return Math.floor(place / BLOCK.frames) * BLOCK.bytes + 4 * (place % BLOCK.frames)
}

/** Returns how many of the log's frames are committed, or null if the index does not describe this log. */
export function countIndexedFrames(log: Buffer, index: Buffer): number | null {
  const head = index.subarray(0, INDEX_HEAD_BYTES)
  if (index.length < BLOCK.bytes || head.readUInt32LE(0) !== INDEX_VERSION) return null
  if (!head.equals(index.subarray(INDEX_HEAD_BYTES, 2 * INDEX_HEAD_BYTES))) return null
  const frames = head.readUInt32LE(16)
  const pageBytes = pageBytesOf(log)
  if (frames === 0) return 0
  if (pageBytes === null || !head.subarray(32, 40).equals(log.subarray(16, 24))) return null
  const step = FRAME_HEAD_BYTES + pageBytes
  const end = LOG_HEAD_BYTES + frames * step
  // The last frame is a commit, which names the size of the database.
  if (end > log.length || head.readUInt32LE(20) === 0 || log.readUInt32BE(end - step + 4) !== head.readUInt32LE(20))
    return null
  for (let frame = 0; frame < frames; frame++) {
    const at = slotOf(frame)
    const number = log.readUInt32BE(LOG_HEAD_BYTES + frame * step)
    if (number === 0 || at + 4 > index.length || index.readUInt32LE(at) !== number) return null
  }
  return frames
}

/** Collects the pages of the log's first frames, the last of which is a commit. Returns null for no frames. */
export function collectPages(log: Buffer, frames: number): Committed | null {
  if (frames === 0) return null
  const pageBytes = log.readUInt32BE(8)
  const step = FRAME_HEAD_BYTES + pageBytes
  const end = LOG_HEAD_BYTES + frames * step
  const pageCount = log.readUInt32BE(end - step + 4)
  const pages = new Map<number, Buffer>()
  for (let at = LOG_HEAD_BYTES; at < end; at += step) {
    const number = log.readUInt32BE(at)
    if (number <= pageCount) pages.set(number, log.subarray(at + FRAME_HEAD_BYTES, at + step))
  }
  return { pageBytes, pageCount, pages }
}
