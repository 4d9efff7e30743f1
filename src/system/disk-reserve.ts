/**
 * A node stops when its disk is full. So every copy that it can do without leaves a reserve free: replicas for reads,
 * backups, exports, and the files of queries and dry runs.
 *
 * The reserve holds on every disk. A command cannot know which nodes use a disk, and volumes with different device
 * numbers may share their free space.
 */
import { formatBytes } from '../base/format.js'
import { measureDisk } from './disk-room.js'

const RESERVE_BYTES = 512 * 1024 * 1024
/** The reserve of a small disk. */
const RESERVE_PART = 1 / 5
const WATCH_MS = 50

const reserveOf = (totalBytes: number): number => Math.min(RESERVE_BYTES, totalBytes * RESERVE_PART)

/** The free space beyond the reserve. It is negative if a part of the reserve is in use. */
export function spareBytes(path: string): number {
  const { freeBytes, totalBytes } = measureDisk(path)
  return freeBytes - reserveOf(totalBytes)
}

export interface DiskUse {
  /** What takes the space, such as "the backup". */
  what: string
  /** What the operator can do besides freeing space. */
  otherwise: string
}

export const temporaryUse = (what: string): DiskUse => ({ what, otherwise: 'set TMPDIR to a folder on another disk' })

export class ReserveError extends Error {
  override readonly name = 'ReserveError'
  readonly code = 'no-room'
  /** Zero if it is unknown. */
  readonly neededBytes: number

  constructor(path: string, neededBytes: number, { what, otherwise }: DiskUse) {
    const { freeBytes, totalBytes } = measureDisk(path)
    const needed = neededBytes > 0 ? `it needs ${formatBytes(neededBytes)} more, ` : ''
    super(
      `${what} does not fit on the disk of ${path}: ${needed}${formatBytes(freeBytes)} are free, and ${formatBytes(reserveOf(totalBytes))} must stay free for the node. Free some space, or ${otherwise}`
    )
    this.neededBytes = neededBytes
  }
}

/** @throws ReserveError unless `bytes` fit beside the reserve */
export function requireSpare(path: string, bytes: number, use: DiskUse): void {
  if (spareBytes(path) < bytes) throw new ReserveError(path, bytes, use)
}

/** A step of a pipeline that ends in a file on the disk of `path`. */
export function sparingReserve(path: string, use: DiskUse) {
  return async function* (chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      if (spareBytes(path) < chunk.length) throw new ReserveError(path, 0, use)
      yield chunk
    }
  }
}

/** For writes that cannot be announced, such as a program's: aborts `work` once the disk is down to its reserve. */
export async function whileSpare<T>(path: string, use: DiskUse, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const short = new AbortController()
  const timer = setInterval(() => {
    try {
      requireSpare(path, 0, use)
    } catch (error) {
      short.abort(error)
    }
  }, WATCH_MS)
  return await work(short.signal).finally(() => {
    clearInterval(timer)
    // The work may have taken the abort for a failure of its program.
    short.signal.throwIfAborted()
  })
}
