/** Helpers to open and fsync files in trees that a contract controls, where any entry may be a symlink or a pipe. */

import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { promisify } from 'node:util'
import { errorCodeOf } from '../../../base/util/thrown.ts'

const fsync = promisify(fs.fsync)
const O = fs.constants
/** Reads regular files only: a symlink is an error, a pipe does not block. */
export const OPEN_READ = O.O_RDONLY | O.O_NOFOLLOW | O.O_NONBLOCK
export const OPEN_WRITE = O.O_RDWR | O.O_NOFOLLOW | O.O_NONBLOCK
export const OPEN_CREATE = O.O_RDWR | O.O_CREAT | O.O_EXCL | O.O_NOFOLLOW

export const FILE_MODE = 0o644
export const EXECUTABLE_MODE = 0o755
export const DIR_MODE = 0o755
/** More files than this are made durable by one sync of the file system instead of one by one. */
const FSYNC_FILES_MAX = 64
/** The messages with which `sync` reports lost writes. */
const LOST_WRITE_MESSAGES = /(input\/output|I\/O) error|no space left on device|quota exceeded/i

/** Syncs a file or directory. A missing entry or a symlink is skipped. */
export async function syncPath(file: string): Promise<void> {
  let fd: number
  try {
    fd = fs.openSync(file, OPEN_READ)
  } catch (error) {
    const errno = errorCodeOf(error)
    if (errno === 'ENOENT' || errno === 'ENOTDIR' || errno === 'ELOOP') return
    throw error
  }
  try {
    await fsync(fd)
  } finally {
    fs.closeSync(fd)
  }
}

/** Makes paths below `dir` durable. For more than `filesMax` paths, one call syncs the whole file system. */
export async function syncPaths(dir: string, paths: ReadonlySet<string>, filesMax = FSYNC_FILES_MAX): Promise<void> {
  // The `sync` of macOS ignores -f, and succeeds before anything is written.
  if (paths.size > filesMax && process.platform === 'linux') {
    try {
      await promisify(execFile)('sync', ['-f', dir], { env: { ...process.env, LC_ALL: 'C' } })
      return
    } catch (error) {
      // The kernel reports a write error only once, so a retry file by file could falsely succeed.
      if (LOST_WRITE_MESSAGES.test((error as Error).message)) throw error
      // `sync` is missing or lacks -f, so the files are synced one by one.
    }
  }
  for (const file of paths) await syncPath(file)
}
