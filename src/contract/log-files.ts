/** The files in log/ that receive a contract's standard output and error, rotated by size. */

import {
  type BigIntStats,
  closeSync,
  constants,
  existsSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync
} from 'node:fs'
import { dirname, join } from 'node:path'
import { errorCodeOf } from '../base/util/thrown.ts'

/** A log file that is rotated once it is full. Rotation happens only in `open`, and so never during an execution. */
export class LogFile {
  readonly #path: string
  readonly #maxBytes: number
  readonly #files: number
  #fd: number | null = null
  /** The file that `#fd` leads to. No other file gets its inode while it is open. */
  #opened: BigIntStats | null = null

  constructor(dir: string, name: string, maxBytes: number, files: number) {
    makeDir(dir)
    this.#path = join(dir, name)
    this.#maxBytes = maxBytes
    this.#files = files
  }

  /**
   * Returns the descriptor to append to. Rotates first if the file is full, and reopens it if logrotate has moved it.
   */
  open(): number {
    if (this.#fd !== null) {
      if (this.#isReady()) return this.#fd
      const file = fstatSync(this.#fd, { bigint: true })
      const isInPlace = file.nlink > 0 && !this.#isRenamed(file)
      if (isInPlace && file.size < this.#maxBytes) return this.#fd
      this.close()
      if (isInPlace) this.#rotate()
    }
    this.#fd = this.#openFile()
    if (fstatSync(this.#fd).size >= this.#maxBytes) {
      this.close()
      this.#rotate()
      this.#fd = this.#openFile()
    }
    this.#opened = fstatSync(this.#fd, { bigint: true })
    return this.#fd
  }

  close(): void {
    if (this.#fd !== null) closeSync(this.#fd)
    this.#fd = null
    this.#opened = null
  }

  /** The fast path, with a single lstat: the path still names the open file, and that file is not full. */
  #isReady(): boolean {
    try {
      const { dev, ino, size } = lstatSync(this.#path, { bigint: true })
      return dev === this.#opened?.dev && ino === this.#opened.ino && size < this.#maxBytes
    } catch {
      return false
    }
  }

  #isRenamed(file: BigIntStats): boolean {
    try {
      const named = lstatSync(this.#path, { bigint: true, throwIfNoEntry: false })
      // When the node's whole directory has moved, a new log would bring the old directory back.
      if (named === undefined) return existsSync(dirname(dirname(this.#path)))
      return named.ino !== file.ino || named.dev !== file.dev
    } catch {
      // No new file could be opened in a folder that cannot be searched.
      return false
    }
  }

  #openFile(): number {
    // An operator may have removed the log directory.
    makeDir(dirname(this.#path))
    return openOwnFile(this.#path, constants.O_APPEND)
  }

  #rotate(): void {
    const nameOf = (index: number) => (index === 0 ? this.#path : `${this.#path}.${index}`)
    rmSync(nameOf(this.#files - 1), { recursive: true, force: true })
    for (let index = this.#files - 2; index >= 0; index--) {
      try {
        renameSync(nameOf(index), nameOf(index + 1))
      } catch (error) {
        if (errorCodeOf(error) !== 'ENOENT') throw error
      }
    }
  }
}

function makeDir(path: string): void {
  mkdirSync(path, { recursive: true, mode: 0o700 })
}

/**
 * Opens a file in log/ for writing, and replaces anything unusable at its path.
 *
 * An unsandboxed contract may have left a link, a directory, a blocking named pipe or a file without rights there.
 */
export function openOwnFile(path: string, flags = 0): number {
  const { O_WRONLY, O_CREAT, O_NOFOLLOW, O_NONBLOCK } = constants
  const open = () => openSync(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | flags, 0o600)
  try {
    const fd = open()
    if (fstatSync(fd).isFile()) return fd
    closeSync(fd)
  } catch (error) {
    if (!['ELOOP', 'EISDIR', 'ENXIO', 'EACCES'].includes(errorCodeOf(error) ?? '')) throw error
  }
  rmSync(path, { recursive: true, force: true })
  return open()
}
