/**
 * Helpers to open, fsync and remove files in trees that a contract controls, where any entry may be a symlink or a
 * pipe, lack permissions, or be nested too deep for one path.
 */

import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { errorCodeOf } from '../../../base/util/thrown.js'
import { Pacer } from './pacer.js'

const fsync = promisify(fs.fsync)
const O = fs.constants
/** Reads regular files only: a symlink is an error, a pipe does not block. */
export const OPEN_READ = O.O_RDONLY | O.O_NOFOLLOW | O.O_NONBLOCK
export const OPEN_WRITE = O.O_RDWR | O.O_NOFOLLOW | O.O_NONBLOCK
export const OPEN_CREATE = O.O_RDWR | O.O_CREAT | O.O_EXCL | O.O_NOFOLLOW

export const FILE_MODE = 0o644
export const EXECUTABLE_MODE = 0o755
export const DIR_MODE = 0o755
/** A directory with a longer path is moved before it is emptied. PATH_MAX is 4096 on Linux, and 1024 on macOS. */
const PATH_SAFE_BYTES = process.platform === 'linux' ? 3500 : 700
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

type AnyPath = string | Buffer

function childPath(dir: AnyPath, name: Buffer): Buffer {
  return Buffer.concat([Buffer.from(dir), Buffer.from('/'), name])
}

function unlinkEntry(file: AnyPath): void {
  try {
    fs.unlinkSync(file)
  } catch (error) {
    if (errorCodeOf(error) !== 'ENOENT') throw error
  }
}

/**
 * Removes an entry of any kind and depth, if it exists, and never follows a symlink. Directories whose paths are too
 * long for the system are first moved to `scratchDir`.
 */
export async function removeTree(target: AnyPath, scratchDir: string): Promise<void> {
  const pacer = new Pacer()
  const stack: { dir: AnyPath; names: Buffer[] }[] = []
  const enter = (entry: AnyPath): void => {
    const stat = fs.lstatSync(entry, { throwIfNoEntry: false })
    if (stat === undefined) return
    if (!stat.isDirectory()) {
      unlinkEntry(entry)
      return
    }
    // A program may have taken away its owner's right to list, enter or change it.
    if ((stat.mode & 0o700) !== 0o700) fs.chmodSync(entry, 0o700)
    let dir = entry
    if (Buffer.byteLength(dir) > PATH_SAFE_BYTES) {
      dir = path.join(scratchDir, `deep-${randomUUID()}`)
      fs.renameSync(entry, dir)
    }
    stack.push({ dir, names: fs.readdirSync(dir, 'buffer') })
  }
  enter(target)
  while (stack.length > 0) {
    if (pacer.due()) await pacer.pause()
    const top = stack[stack.length - 1]!
    const name = top.names.pop()
    if (name !== undefined) {
      enter(childPath(top.dir, name))
      continue
    }
    stack.pop()
    fs.rmdirSync(top.dir)
  }
}
