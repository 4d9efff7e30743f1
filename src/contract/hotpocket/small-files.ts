/** Reads and writes small files at paths where a contract may have left anything, such as a symlink or a named pipe. */
import { randomUUID } from 'node:crypto'
import { constants, fstatSync, lstatSync, openSync, renameSync, unlinkSync, writeFileSync } from 'node:fs'
import { withFd } from '../../base/util/files.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { readWhole } from '../temp-files.ts'

export const SMALL_FILE_BYTES = 256 * 1024
const OWNER_READ_WRITE = 0o600
/** A contract can cause these errors. Any other error is a fault of the machine. */
const UNREADABLE = ['ENOENT', 'ELOOP', 'ENXIO', 'EACCES', 'EAGAIN']

/** Returns null unless the path is a small regular file that its owner may read. */
export function readSmallFile(path: string): string | null {
  let fd: number
  try {
    fd = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  } catch (error) {
    if (UNREADABLE.includes(errorCodeOf(error) ?? '')) return null
    throw error
  }
  return withFd(fd, () => {
    const stat = fstatSync(fd)
    // The mode is checked because a node that runs as root must come to the same result as the others.
    if (!stat.isFile() || stat.size > SMALL_FILE_BYTES || (stat.mode & constants.S_IRUSR) === 0) return null
    return new TextDecoder().decode(readWhole(fd, stat.size))
  })
}

/** Leaves a regular file with this text at the path. A file that is already right stays, and so do the mounts of it. */
export function ensureSmallFile(path: string, text: string): void {
  const found = lstatSync(path, { throwIfNoEntry: false })
  if (found !== undefined) {
    const isPlain = found.nlink === 1 && (found.mode & OWNER_READ_WRITE) === OWNER_READ_WRITE
    if (isPlain && found.size === Buffer.byteLength(text) && readSmallFile(path) === text) return
    // A directory is moved aside, because its size or its modes could make a removal slow or impossible.
    if (found.isDirectory()) renameSync(path, `${path}.${randomUUID()}`)
    else unlinkSync(path)
  }
  writeFileSync(path, text, { flag: 'wx', mode: 0o644 })
}
