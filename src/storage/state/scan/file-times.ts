/**
 * Tests whether every write changes a file's timestamps on this file system. Only then may a scan skip files whose
 * timestamps are unchanged. Most types of file system must be tried, because the type alone does not decide it.
 */

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { isOnLocalDisk } from '../../../base/system/file-system-kind.ts'
import { zeroThroughMapping } from '../../../base/system/mapped-write.ts'
import { usesLinux } from '../../../base/system/platform.ts'
import { withFd } from '../../../base/util/files.ts'
import { trustAt } from './tracked.ts'

/** The trials set the file's mtime to this time first, so that none has to wait for the clock to tick. */
const LONG_AGO = new Date('2001-01-01T00:00:00Z')

export const UNTRUE_TIMES =
  'the file system of the state does not show every write in its timestamps, so each ledger reads the whole state, which is slow: use ext4, XFS or Btrfs'

/**
 * True if every write to a file in `dir` changes its timestamps, by this machine's clock. On tmpfs, and on whatever is
 * layered over it, a write through a mapping does not. ext4, XFS and Btrfs need no trial, which could fail on a full disk.
 */
export function hasTrueTimes(dir: string): boolean {
  // macOS timestamps a mapped write only when it reaches the disk, so a trial could pass by chance.
  return isOnLocalDisk(dir) || (usesLinux() && tryFileTimes(dir))
}

/** True if that also holds for a mapped page that was written before, once the file is synced. A volatile overlay fails. */
export function showsMappedWrites(dir: string): boolean {
  const writeTwice = (fd: number) =>
    zeroThroughMapping(fd, () => {
      fs.fdatasyncSync(fd)
      fs.futimesSync(fd, LONG_AGO, LONG_AGO)
    })
  return isOnLocalDisk(dir) || (hasTrueTimes(dir) && tryFileTimes(dir, writeTwice))
}

/** Writes a file in `dir`, and removes it. */
export function tryFileTimes(dir: string, writeMapped: (fd: number) => boolean = zeroThroughMapping): boolean {
  const file = path.join(dir, `.times-${randomUUID()}`)
  try {
    fs.writeFileSync(file, 'x', { flag: 'wx' })
    return isNoticed(file, (fd) => fs.writeSync(fd, 'y') === 1) && isNoticed(file, writeMapped)
  } catch {
    // Reading every file is right on any file system.
    return false
  } finally {
    fs.rmSync(file, { force: true })
  }
}

function isNoticed(file: string, write: (fd: number) => boolean): boolean {
  const beganMs = Date.now()
  // If a file server has its own clock, a file could seem old while it can still change within the same tick.
  const isRecent = (timeNs: bigint): boolean =>
    trustAt(beganMs, timeNs) !== 'always' && trustAt(Date.now(), timeNs) !== 'before-ctime'
  fs.utimesSync(file, LONG_AGO, LONG_AGO)
  const before = fs.lstatSync(file, { bigint: true })
  // A program must not be able to hide a write by setting the times back.
  if (!isRecent(before.ctimeNs) || isRecent(before.mtimeNs)) return false
  if (!withFd(fs.openSync(file, 'r+'), write)) return false
  return isRecent(fs.lstatSync(file, { bigint: true }).mtimeNs)
}
