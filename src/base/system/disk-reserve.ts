/**
 * A node stops when its disk is full. So every copy that it can do without leaves a reserve free: replicas for reads,
 * backups, exports, and the files of queries and dry runs.
 *
 * Another disk than the node's may be filled. A command that knows no node, such as the query of a backup, expects one
 * on every disk except a separate /tmp.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { formatBytes } from '../util/format.ts'
import { measureDisk } from './disk-room.ts'

const RESERVE_BYTES = 512 * 1024 * 1024
/** The reserve of a small disk. */
const RESERVE_PART = 1 / 5
const WATCH_MS = 50
/** Each of these may be a mount or a link. */
const NODE_FOLDERS = ['state', 'hist', 'hist/ledgers']
/** File systems round their free space to blocks of up to this size. */
const BLOCK_BYTES_MAX = 1024 * 1024

/** Volumes of ZFS, Btrfs, APFS and containers have their own device numbers, but report the free space that they share. */
function sharesSpace(path: string, other: string): boolean {
  if (fs.statSync(path).dev === fs.statSync(other).dev) return true
  // Others may write between two measurements.
  const before = measureDisk(other).freeBytes
  const { freeBytes } = measureDisk(path)
  const after = measureDisk(other).freeBytes
  return freeBytes > Math.min(before, after) - BLOCK_BYTES_MAX && freeBytes < Math.max(before, after) + BLOCK_BYTES_MAX
}

function mayHoldNode(path: string, nodeDir: string | undefined): boolean {
  try {
    if (nodeDir === undefined) return !sharesSpace(path, '/tmp') || sharesSpace(path, '/var')
    return NODE_FOLDERS.some((folder) => sharesSpace(path, join(nodeDir, folder)))
  } catch {
    return true
  }
}

export const reserveOf = (totalBytes: number): number => Math.min(RESERVE_BYTES, totalBytes * RESERVE_PART)

/** The free space beyond the reserve. It is negative if a part of the reserve is in use. */
export function spareBytes(path: string, nodeDir: string | undefined): number {
  const { freeBytes, totalBytes } = measureDisk(path)
  return freeBytes - (mayHoldNode(path, nodeDir) ? reserveOf(totalBytes) : 0)
}

export interface DiskUse {
  /** What takes the space, such as "the backup". */
  what: string
  /** What the operator can do besides freeing space. */
  otherwise: string
  nodeDir?: string | undefined
}

export const temporaryUse = (what: string, nodeDir?: string): DiskUse => ({
  what,
  nodeDir,
  otherwise: 'set TMPDIR to a folder on another disk'
})

export class ReserveError extends Error {
  override readonly name = 'ReserveError'
  readonly code = 'no-room'
  /** Zero if it is unknown. */
  readonly neededBytes: number

  constructor(path: string, neededBytes: number, { what, otherwise, nodeDir }: DiskUse) {
    const { freeBytes, totalBytes } = measureDisk(path)
    const needed = neededBytes > 0 ? `it needs ${formatBytes(neededBytes)} more, ` : ''
    const reserved = mayHoldNode(path, nodeDir)
      ? `, and ${formatBytes(reserveOf(totalBytes))} must stay free for the node`
      : ''
    super(
      `${what} does not fit on the disk of ${path}: ${needed}${formatBytes(freeBytes)} are free${reserved}. Free some space, or ${otherwise}`
    )
    this.neededBytes = neededBytes
  }
}

/** @throws ReserveError unless `bytes` fit beside the reserve */
export function requireSpare(path: string, bytes: number, use: DiskUse): void {
  // This runs for each file of a state, so the usual case takes one measurement.
  if (measureDisk(path).freeBytes - RESERVE_BYTES >= bytes) return
  if (spareBytes(path, use.nodeDir) < bytes) throw new ReserveError(path, bytes, use)
}

/**
 * For writes that cannot be announced, such as a program's: aborts `work` once the disk is down to its reserve.
 *
 * @param path the work's folder. It is made here, because the first measurement may come before the work's first step.
 */
export async function whileSpare<T>(path: string, use: DiskUse, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  fs.mkdirSync(path, { recursive: true, mode: 0o700 })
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
