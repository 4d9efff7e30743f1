/** Adds up the disk space of a contract's files, in steps between which the caller can pause. */

import {
  chmodSync,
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
import { usesLinux } from '../../base/system/platform.ts'
import { withFd } from '../../base/util/files.ts'
import { errorCodeOf, orElse } from '../../base/util/thrown.ts'

/** These folders hold the program and the node's own files. */
const NOT_COUNTED = new Set(['bin', 'cfg', 'hist', 'log'])
const BLOCK_BYTES = 512
/** Each file counts at least this much, because an empty file takes no block but still uses an inode. */
export const FILE_BYTES = 4096
const ENTRIES_PER_YIELD = 64
/** O_PATH of Linux, which node:fs does not list: a descriptor without any right to what it leads to. */
const O_PATH = 0o10000000
/** At most this many descriptors of a process are searched for unlinked files. */
const FDS_MAX = 4096

interface Counted {
  bytes: number
  /** False if a process hid its descriptors, which it can do unless the node runs as root. */
  isWhole: boolean
}

export interface DiskCount extends Counted {
  entries: number
}

/** @param pids returns the contract's processes, which may have changed since the count began */
export function* countDisk(dir: string, pids: () => readonly number[]): Generator<void, DiskCount | null> {
  const named = yield* countBytes(dir)
  // Files that were removed and are still open take space that no name leads to.
  const { bytes, isWhole } = yield* countUnlinked(pids(), dir)
  return { bytes: named.bytes + bytes, entries: named.entries, isWhole }
}

/** Sums the files' disk space, and yields every few entries. A path too long to inspect exceeds every limit. */
function* countBytes(top: string): Generator<void, { bytes: number; entries: number }> {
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
      if (errorCodeOf(error) === 'ENAMETOOLONG') return { bytes: Number.POSITIVE_INFINITY, entries: entriesSeen }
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
  return { bytes, entries: entriesSeen }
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
  withFd(openSync(dir, O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW), (fd) => {
    if (isClosed(fstatSync(fd))) chmodSync(`/proc/self/fd/${fd}`, 0o700)
  })
}

const isClosed = ({ mode }: Stats): boolean => (mode & 0o500) !== 0o500

/** Null at the end, and where it cannot be read further. */
const readNext = (dir: Dir): Dirent | null => orElse(() => dir.readSync(), null)

function blocksOf(path: string): number {
  try {
    return Math.max(FILE_BYTES, lstatSync(path).blocks * BLOCK_BYTES)
  } catch (error) {
    return errorCodeOf(error) === 'ENAMETOOLONG' ? Number.POSITIVE_INFINITY : 0
  }
}

function* countUnlinked(pids: readonly number[], dir: string): Generator<void, Counted> {
  const device = orElse(() => statSync(dir).dev, null)
  if (device === null) return { bytes: 0, isWhole: true }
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
