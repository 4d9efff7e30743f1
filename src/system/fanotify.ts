/** Counts the processes that write a file, which inotify cannot tell apart. Since Linux 5.13 this needs no privileges. */
import fs from 'node:fs'
import os from 'node:os'
import koffi from 'koffi'

/** FAN_CLOEXEC, FAN_NONBLOCK and FAN_REPORT_FID. */
const INIT_FLAGS = 0x203
const MARK_ADD = 0x1
const MODIFY = 0x2
const CLOSE_WRITE = 0x8
const DELETE_SELF = 0x400
const MASK_AT = 8
const PID_AT = 20
/** A program that keeps writing could refill the queue forever. */
const READS_MAX = 512

type Call = (...values: (number | null | Uint8Array)[]) => number

function bindLibc() {
  const library = koffi.load(null)
  const bind = (signature: string): Call => library.func(signature)
  return {
    init: bind('int fanotify_init(unsigned int flags, unsigned int openFlags)'),
    mark: bind('int fanotify_mark(int fd, unsigned int flags, uint64_t mask, int file, const char *path)'),
    read: bind('long read(int fd, void *bytes, size_t count)')
  }
}

let libc: ReturnType<typeof bindLibc>

/** The kernel merges the queued events of one process, and never those of two. No count is therefore too low. */
export interface Writers {
  /** The processes that wrote or truncated the file through a system call. */
  modified: number
  /** The processes that let go of the file after it was open or mapped for writing. */
  closed: number
  hasOtherProcess: boolean
}

export class WriterCounter {
  readonly #fd: number
  readonly #buffer = Buffer.allocUnsafeSlow(4096)

  private constructor(fd: number) {
    this.#fd = fd
  }

  /** Watches the inode behind a descriptor. Returns undefined if the kernel or the file system cannot do that. */
  static open(file: number): WriterCounter | undefined {
    try {
      libc ??= bindLibc()
    } catch {
      return undefined
    }
    const fd = libc.init(INIT_FLAGS, fs.constants.O_RDONLY)
    if (fd < 0) return undefined
    if (libc.mark(fd, MARK_ADD, MODIFY | CLOSE_WRITE | DELETE_SELF, file, null) === 0) return new WriterCounter(fd)
    fs.closeSync(fd)
    return undefined
  }

  /** Returns the writers since the last call, or undefined if the file is gone or events were lost. */
  take(): Writers | undefined {
    const writers = { modified: 0, closed: 0, hasOtherProcess: false }
    const buffer = this.#buffer
    for (let reads = 0; reads < READS_MAX; reads++) {
      const length = libc.read(this.#fd, buffer, buffer.length)
      if (length < 0) return koffi.errno() === os.constants.errno.EAGAIN ? writers : undefined
      for (let at = 0; at < length; at += buffer.readUInt32LE(at)) {
        const mask = buffer.readUInt32LE(at + MASK_AT)
        if (mask & ~(MODIFY | CLOSE_WRITE)) return undefined
        if (mask & MODIFY) writers.modified++
        if (mask & CLOSE_WRITE) writers.closed++
        writers.hasOtherProcess ||= buffer.readInt32LE(at + PID_AT) !== process.pid
      }
    }
    return undefined
  }

  /** Closing waits until the kernel has freed the watch, so it runs off the main thread. */
  close(): Promise<void> {
    return new Promise((resolve) => fs.close(this.#fd, () => resolve()))
  }
}
