/**
 * Measures the size and the free space of a file system. It corrects `fs.statfs`, whose block size is the wrong unit on
 * some file systems of Linux, by calling statvfs(3).
 */

import fs from 'node:fs'
import koffi from 'koffi'
import { orElse } from '../util/thrown.ts'

/** How full a file system is. */
export interface DiskRoom {
  /** Infinite if the file system states no size, as ramfs and many FUSE file systems do. So is `freeBytes` then. */
  totalBytes: number
  /** What a user other than root may still take. */
  freeBytes: number
  usedBytes: number
  /** Zero if the file system allocates inodes on demand. */
  inodes: number
  freeInodes: number
}

/** Throws a system error if the path cannot be examined. */
export function measureDisk(path: string): DiskRoom {
  const { type, blocks, bfree, bavail, bsize, files: inodes, ffree: freeInodes } = fs.statfsSync(path)
  if (blocks === 0) return { totalBytes: Infinity, freeBytes: Infinity, usedBytes: 0, inodes, freeInodes }
  const unit = blockUnitOf(path, `${type} ${bsize} ${blocks}`) || bsize
  return { totalBytes: blocks * unit, freeBytes: bavail * unit, usedBytes: (blocks - bfree) * unit, inodes, freeInodes }
}

/** Returns null if the path is gone, or its file system states no size. */
export function measureSizedDisk(path: string): DiskRoom | null {
  try {
    const room = measureDisk(path)
    return room.totalBytes === Infinity ? null : room
  } catch {
    return null
  }
}

const UNITS_MAX = 64
/** Caches the block unit by path, and by traits that change if another file system is mounted there. */
const units = new Map<string, number>()

function blockUnitOf(path: string, traits: string): number {
  const key = `${traits} ${path}`
  const unit = units.get(key) || readBlockUnit(path)
  if (units.size >= UNITS_MAX) units.clear()
  units.set(key, unit)
  return unit
}

type Statvfs = (path: string, facts: BigUint64Array) => number

let statvfs: Statvfs | null | undefined
/** More than `struct statvfs` takes. On a 64-bit system it begins with f_bsize and f_frsize. */
const facts = new BigUint64Array(32)

/**
 * Linux counts blocks in f_frsize, which Node.js leaves out. Its f_bsize is the best size for a transfer, and 256 times
 * larger on virtiofs. On macOS, f_bsize is the unit. Returns 0 where f_bsize has to do.
 */
function readBlockUnit(path: string): number {
  if (statvfs === undefined) statvfs = bindStatvfs()
  return statvfs?.(path, facts) === 0 ? Number(facts[1]) : 0
}

function bindStatvfs(): Statvfs | null {
  if (process.platform !== 'linux' || !process.arch.endsWith('64')) return null
  return orElse(() => koffi.load(null).func('int statvfs(const char *path, void *facts)'), null)
}
