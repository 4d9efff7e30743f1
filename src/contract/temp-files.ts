import { randomBytes } from 'node:crypto'
import { accessSync, closeSync, constants, fstatSync, openSync, unlinkSync, writeSync, writevSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { measureDisk, measureSizedDisk } from '../base/system/disk-room.ts'
import { hasCalls, type Libc } from '../base/system/libc.ts'
import { readAtSync } from '../base/util/file-io.ts'
import { withFd } from '../base/util/files.ts'
import { errorCodeOf } from '../base/util/thrown.ts'

/** O_TMPFILE of Linux (a file without a name), which node:fs does not list. O_DIRECTORY has another value on ARM64. */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY
const MEMORY_DIR = '/dev/shm'

/** Unlinked files for the contract's channels. They have no path to open, and vanish with their last descriptor. */
export class TempFiles {
  readonly dir: string
  /** Null without sealed memory files. A contract can then reopen its inputs for writing. */
  #memory: Pick<Libc, 'createFile' | 'seal'> | null
  /** Whether O_TMPFILE works here. Otherwise a named file is created and immediately unlinked. */
  #nameless: boolean

  constructor(dir: string, libc: Partial<Libc> = {}, nameless = process.platform === 'linux') {
    this.dir = dir
    this.#memory = hasCalls(libc, 'createFile', 'seal') ? libc : null
    this.#nameless = nameless
  }

  /** The used bytes of the whole file system, or null if unknown. This measures growth with a single call. */
  usedBytes(): number | null {
    return measureSizedDisk(this.dir)?.usedBytes ?? null
  }

  /** An empty file, open to read and to append, mode 0600. */
  openAppend(): number {
    const flags = constants.O_RDWR | constants.O_APPEND
    if (this.#nameless) {
      try {
        return openSync(this.dir, O_TMPFILE | flags, 0o600)
      } catch {
        // Kernels, file systems and seccomp filters refuse it with many errors. Any other cause fails below too.
      }
    }
    const path = this.#newPath()
    const fd = openSync(path, flags | constants.O_CREAT | constants.O_EXCL, 0o600)
    unlinkSync(path)
    this.#nameless = false
    return fd
  }

  /** A file that holds the chunks, open to read only, at its start. */
  openContent(chunks: Uint8Array[]): number {
    const { read, write } = this.#openPair()
    return closeOnError(read, () =>
      withFd(write, () => {
        writeChunks(write, chunks)
        this.#memory?.seal(write)
        return read
      })
    )
  }

  /** An empty file, open twice: to read only, at its start, and to write. */
  #openPair(): { read: number; write: number } {
    const memory = this.#createInMemory()
    if (memory !== null) return closeOnError(memory, () => ({ read: openAgain(memory), write: memory }))
    const path = this.#newPath()
    const write = openSync(path, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL, 0o600)
    try {
      return closeOnError(write, () => ({ read: openSync(path, constants.O_RDONLY), write }))
    } finally {
      unlinkSync(path)
    }
  }

  #createInMemory(): number | null {
    try {
      return this.#memory?.createFile('hp-p2p') ?? null
    } catch (error) {
      const code = errorCodeOf(error)
      if (code === 'EMFILE' || code === 'ENFILE' || code === 'ENOMEM') throw error
      // The kernel or a seccomp filter refuses memfd_create.
      this.#memory = null
      return null
    }
  }

  #newPath(): string {
    return join(this.dir, `.hp-p2p-${randomBytes(16).toString('hex')}`)
  }
}

/** Prefers /dev/shm if it has room for `bytes`, because the files live only for milliseconds. */
export function chooseTempDir(bytes: number): string {
  try {
    accessSync(MEMORY_DIR, constants.W_OK | constants.X_OK)
    if (measureDisk(MEMORY_DIR).freeBytes >= bytes) return MEMORY_DIR
  } catch {
    // /dev/shm is not usable.
  }
  return tmpdir()
}

/**
 * Reads up to `size` bytes from the start of a file. The contract shares the open file and may have set O_DIRECT, which
 * forbids unaligned reads. The file is reopened in that case.
 */
export function readWhole(fd: number, size = fstatSync(fd).size): Uint8Array {
  try {
    return readFirst(fd, size)
  } catch (error) {
    if (errorCodeOf(error) !== 'EINVAL') throw error
  }
  return withFd(openAgain(fd), (own) => readFirst(own, size))
}

function readFirst(fd: number, size: number): Uint8Array {
  const content = Buffer.allocUnsafeSlow(size)
  return content.subarray(0, readAtSync(fd, content, 0))
}

export function closeQuietly(fd: number): void {
  try {
    closeSync(fd)
  } catch {
    // The descriptor was already closed.
  }
}

const openAgain = (fd: number): number => openSync(`/proc/self/fd/${fd}`, constants.O_RDONLY)

function closeOnError<T>(fd: number, open: () => T): T {
  try {
    return open()
  } catch (error) {
    closeSync(fd)
    throw error
  }
}

/** Writes all chunks with one call. After a short write, writing the rest either succeeds or throws the cause. */
function writeChunks(fd: number, chunks: Uint8Array[]): void {
  let skipped = chunks.length > 1 ? writevSync(fd, chunks) : 0
  for (const chunk of chunks) {
    let offset = Math.min(skipped, chunk.length)
    skipped -= offset
    while (offset < chunk.length) offset += writeSync(fd, chunk, offset, chunk.length - offset)
  }
}
