/**
 * Enforces the limit on the disk space that a contract uses, without file system quotas. The supervisor polls it during
 * an execution, and checks once more after the exit.
 */

import {
  chmodSync,
  closeSync,
  constants,
  type Dir,
  type Dirent,
  fstatSync,
  lstatSync,
  opendirSync,
  openSync,
  readdirSync,
  readlinkSync,
  type Stats,
  statSync
} from 'node:fs'
import { join } from 'node:path'
import { setImmediate as immediate } from 'node:timers/promises'
import { measureDisk } from '../../base/system/disk-room.js'
import { usesLinux } from '../../base/system/platform.js'
import { errorCodeOf } from '../../base/util/thrown.js'

/** These folders hold the program and the node's own files. */
const NOT_COUNTED = new Set(['bin', 'cfg', 'hist', 'log'])
const BLOCK_BYTES = 512
/** Each file counts at least this much, because an empty file takes no block but still uses an inode. */
const FILE_BYTES = 4096
/** How long one step of a count may block the event loop. */
const STEP_MS = 2
const ENTRIES_PER_YIELD = 64
/**
 * A count expires, because space that other processes free can hide the contract's growth. It stays valid this long for
 * each step that it took, so a cheap count is repeated sooner.
 */
const FRESH_MS_PER_STEP = 1000
const FRESH_MS_MAX = 60_000
/** O_PATH of Linux, which node:fs does not list: a descriptor without any right to what it leads to. */
const O_PATH = 0o10000000
/** At most this many descriptors of a process are searched for unlinked files. */
const FDS_MAX = 4096

interface Counted {
  bytes: number
  /** False if a process hid its descriptors, which it can do unless the node runs as root. */
  isWhole: boolean
}

/**
 * Measures the disk space that a contract fills in its directory.
 *
 * Counting all files at each poll would be expensive. They are recounted, in small steps, only when the file system has
 * grown enough for the limit to be exceeded.
 */
export class DiskUsage {
  readonly #dir: string
  /** The last count: the contract's `bytes`, and the used bytes of the whole file system (`held`) when it began. */
  #count: { bytes: number; held: number; staleAtMs: number } | null = null
  #counting: { steps: Generator<void, Counted>; held: number; freshMs: number } | null = null
  /** True if a count began while the contract could still write. */
  #isProvisional = false
  #pids: readonly number[] = []

  constructor(dir: string) {
    this.#dir = dir
  }

  /** Polls a running contract. Returns the reason if it holds more than `limit` bytes. */
  poll(limit: number, pids: readonly number[]): string | null {
    this.#pids = pids
    if (!this.#isDue(limit)) return null
    this.#isProvisional = true
    return this.#step() ? this.#judge(limit) : null
  }

  /** Makes the final check, after the contract has exited. */
  async finish(limit: number): Promise<string | null> {
    this.#pids = []
    // A count that began during the execution has seen stale sizes.
    this.#counting?.steps.return({ bytes: 0, isWhole: false })
    this.#counting = null
    if (!this.#isProvisional && !this.#isDue(limit)) return null
    this.#isProvisional = false
    while (!this.#step()) await immediate()
    return this.#judge(limit)
  }

  #isDue(limit: number): boolean {
    if (this.#counting !== null || this.#count === null) return true
    const { bytes, held, staleAtMs } = this.#count
    return bytes + Math.max(0, this.#heldNow() - held) > limit || performance.now() > staleAtMs
  }

  /** True when a count is complete. */
  #step(): boolean {
    this.#counting ??= { steps: this.#countAll(), held: this.#heldNow(), freshMs: 0 }
    this.#counting.freshMs += FRESH_MS_PER_STEP
    const endMs = performance.now() + STEP_MS
    do {
      const { done, value } = this.#counting.steps.next()
      if (done !== true) continue
      const { bytes, isWhole } = value as Counted
      const { held, freshMs } = this.#counting
      const before = this.#count ?? { bytes: 0, held }
      // Any growth since the last count may lie in hidden files.
      const most = isWhole ? bytes : Math.max(bytes, before.bytes + held - before.held)
      this.#count = { bytes: most, held, staleAtMs: performance.now() + Math.min(freshMs, FRESH_MS_MAX) }
      this.#counting = null
      return true
    } while (performance.now() < endMs)
    return false
  }

  *#countAll(): Generator<void, Counted> {
    const named = yield* countBytes(this.#dir)
    // Files that were removed and are still open take space that no name leads to.
    const { bytes, isWhole } = yield* countUnlinked(this.#pids, this.#dir)
    return { bytes: named + bytes, isWhole }
  }

  #judge(limit: number): string | null {
    return (this.#count?.bytes ?? 0) > limit ? `disk limit of ${limit} bytes` : null
  }

  /** The used bytes of the whole file system. */
  #heldNow(): number {
    try {
      const { usedBytes, inodes, freeInodes } = measureDisk(this.#dir)
      return usedBytes + (inodes - freeInodes) * FILE_BYTES
    } catch {
      return 0
    }
  }
}

/** Sums the files' disk space, and yields every few entries. A path too long to inspect exceeds every limit. */
function* countBytes(top: string): Generator<void, number> {
  const waiting = [top]
  let bytes = 0
  let entriesSeen = 0
  for (let dir = waiting.pop(); dir !== undefined; dir = waiting.pop()) {
    // readdir is avoided, because it reads a directory of any size in one call.
    let open: Dir
    try {
      openUp(dir)
      open = opendirSync(dir)
    } catch (error) {
      if (errorCodeOf(error) === 'ENAMETOOLONG') return Number.POSITIVE_INFINITY
      continue
    }
    try {
      for (let entry = readNext(open); entry !== null; entry = readNext(open)) {
        if (dir === top && NOT_COUNTED.has(entry.name)) continue
        const path = join(dir, entry.name)
        if (entry.isDirectory()) waiting.push(path)
        bytes += blocksOf(path)
        if (++entriesSeen % ENTRIES_PER_YIELD === 0) yield
      }
    } finally {
      open.closeSync()
    }
    yield
  }
  return bytes
}

/** Restores the owner's access to a directory, which a contract could remove to hide files from the count. */
function openUp(dir: string): void {
  if (!isClosed(lstatSync(dir))) return
  // The POSIX fallback has no sandbox, so a symlink would gain the contract nothing.
  if (!usesLinux()) {
    chmodSync(dir, 0o700)
    return
  }
  // The mode is set through a descriptor, because the contract could swap in a symlink.
  const fd = openSync(dir, O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW)
  try {
    if (isClosed(fstatSync(fd))) chmodSync(`/proc/self/fd/${fd}`, 0o700)
  } finally {
    closeSync(fd)
  }
}

const isClosed = ({ mode }: Stats): boolean => (mode & 0o500) !== 0o500

/** Null at the end, and where it cannot be read further. */
function readNext(dir: Dir): Dirent | null {
  try {
    return dir.readSync()
  } catch {
    return null
  }
}

function blocksOf(path: string): number {
  try {
    return Math.max(FILE_BYTES, lstatSync(path).blocks * BLOCK_BYTES)
  } catch (error) {
    return errorCodeOf(error) === 'ENAMETOOLONG' ? Number.POSITIVE_INFINITY : 0
  }
}

function* countUnlinked(pids: readonly number[], dir: string): Generator<void, Counted> {
  let device: number
  try {
    device = statSync(dir).dev
  } catch {
    return { bytes: 0, isWhole: true }
  }
  const files = new Map<number, number>()
  let isWhole = true
  let entriesSeen = 0
  for (const pid of pids) {
    const fds = listFds(pid)
    if (fds === null) isWhole = false
    for (const fd of fds?.slice(0, FDS_MAX) ?? []) {
      if (++entriesSeen % ENTRIES_PER_YIELD === 0) yield
      const file = unlinkedFile(`/proc/${pid}/fd/${fd}`)
      if (file?.dev === device) files.set(file.ino, file.blocks * BLOCK_BYTES)
    }
  }
  let bytes = 0
  for (const size of files.values()) bytes += size
  return { bytes, isWhole }
}

/** Returns null if the process hides its descriptors. */
function listFds(pid: number): string[] | null {
  try {
    return readdirSync(`/proc/${pid}/fd`)
  } catch (error) {
    return errorCodeOf(error) === 'EACCES' ? null : []
  }
}

function unlinkedFile(path: string): Stats | null {
  try {
    if (!readlinkSync(path).endsWith(' (deleted)')) return null
    const stat = statSync(path)
    return stat.isFile() && stat.nlink === 0 ? stat : null
  } catch {
    return null
  }
}
