/**
 * A synchronous binding of inotify(7), with which the state's scanner and the sandbox skip files that have not changed.
 * `fs.watch` cannot replace it: that hides queue overflows, reports no opens, and gives no way to know that all events
 * so far have been delivered.
 */

import fs from 'node:fs'
import os from 'node:os'
import koffi from 'koffi'
import { isOnLocalDisk } from './file-system-kind.ts'
import { systemError } from './libc/binding.ts'

export const IN = {
  MODIFY: 0x2,
  ATTRIB: 0x4,
  CLOSE_WRITE: 0x8,
  OPEN: 0x20,
  MOVED_FROM: 0x40,
  MOVED_TO: 0x80,
  CREATE: 0x100,
  DELETE: 0x200,
  DELETE_SELF: 0x400,
  MOVE_SELF: 0x800,
  Q_OVERFLOW: 0x4000,
  IGNORED: 0x8000,
  ONLYDIR: 0x100_0000,
  DONT_FOLLOW: 0x200_0000,
  EXCL_UNLINK: 0x400_0000,
  ISDIR: 0x4000_0000,
  ONESHOT: 0x8000_0000
} as const

/** The constants and the byte order in this file are those of these architectures. */
const ARCHITECTURES = ['x64', 'arm64']
const O_CLOEXEC = 0x8_0000
const F_SETSIG = 10
const F_SETLEASE = 1024
const F_RDLCK = 0
const F_UNLCK = 2
const POLLPRI = 2
const FS_IOC_GETFLAGS = 0x8008_6601
const FS_CASEFOLD_FL = 0x4000_0000
const MOUNT_TABLE = '/proc/self/mounts'
const EVENT_HEAD_BYTES = 16
const READ_BYTES = 64 * 1024
/** A program that keeps writing could refill the queue forever. More reads than this count as an overflow. */
const READS_MAX = 128

type Call = (...values: (number | string | ArrayBufferView)[]) => number

function bindLibc() {
  const library = koffi.load(null)
  const bind = (signature: string): Call => library.func(signature)
  return {
    init: bind('int inotify_init1(int flags)'),
    addWatch: bind('int inotify_add_watch(int fd, const char *path, uint32_t mask)'),
    removeWatch: bind('int inotify_rm_watch(int fd, int id)'),
    read: bind('long read(int fd, void *bytes, size_t count)'),
    poll: bind('int poll(void *fds, unsigned long count, int timeout)'),
    fcntl: bind('int fcntl(int fd, int command, long value)'),
    ioctl: bind('int ioctl(int fd, unsigned long request, void *value)')
  }
}

let libc: ReturnType<typeof bindLibc>

function checked(call: string, result: number): number {
  if (result >= 0) return result
  throw systemError(call, koffi.errno())
}

/** True if inotify can be relied on for `dir`. */
export function isNotifying(dir: string): boolean {
  return isOnLocalDisk(dir) && ARCHITECTURES.includes(process.arch)
}

/** The kernel grants a read lease only if no process has the file open for writing, or mapped for writing. */
export function hasNoWriter(fd: number): boolean {
  libc ??= bindLibc()
  // A writer that arrives during the lease raises a signal. SIGURG is ignored, while the default would kill the node.
  if (libc.fcntl(fd, F_SETSIG, os.constants.signals.SIGURG) !== 0) return false
  return libc.fcntl(fd, F_SETLEASE, F_RDLCK) === 0 && libc.fcntl(fd, F_SETLEASE, F_UNLCK) === 0
}

/** An inotify instance for the tree at one directory, or for single directories anywhere. */
export class Inotify {
  /** The watches that all programs of this user may hold together. */
  readonly userWatchesMax: number
  readonly #dir: string | null
  readonly #fd: number
  readonly #mountsFd: number
  readonly #buffer = Buffer.allocUnsafeSlow(READ_BYTES)

  /** Throws if changes below `dir` cannot be watched. Without `dir`, the caller asks `isNotifying` for each directory. */
  constructor(dir: string | null) {
    if (dir !== null && !isNotifying(dir)) throw new Error('that needs ext4, XFS or Btrfs on x64 or arm64')
    libc ??= bindLibc()
    this.userWatchesMax = Number(fs.readFileSync('/proc/sys/fs/inotify/max_user_watches', 'utf8'))
    this.#dir = dir
    this.#mountsFd = fs.openSync(MOUNT_TABLE, 'r')
    try {
      if (dir !== null && hasMountBelow(dir)) throw new Error('something is mounted inside it')
      this.#fd = checked('inotify_init1', libc.init(fs.constants.O_NONBLOCK | O_CLOEXEC))
    } catch (error) {
      fs.closeSync(this.#mountsFd)
      throw error
    }
  }

  /** Returns the id of the watch. Throws ENOSPC if the user has no watches left. */
  add(path: string, mask: number): number {
    return checked('inotify_add_watch', libc.addWatch(this.#fd, path, (mask | IN.DONT_FOLLOW) >>> 0))
  }

  /** The same for a file that may have no name. */
  addOpenFile(fd: number, mask: number): number {
    return checked('inotify_add_watch', libc.addWatch(this.#fd, `/proc/self/fd/${fd}`, mask))
  }

  /** Does nothing if the kernel has removed the watch already. */
  remove(id: number): void {
    libc.removeWatch(this.#fd, id)
  }

  /**
   * Delivers the events of all system calls that have returned. The name is empty if the watched inode itself is meant.
   *
   * @returns false if changes may have gone unreported
   */
  drain(onEvent: (id: number, mask: number, name: Buffer) => void): boolean {
    // A mount hides files without any event. The mount table signals its own changes instead.
    if (libc.poll(Int32Array.of(this.#mountsFd, POLLPRI), 1, 0) !== 0 && hasMountBelow(this.#dir)) return false
    return this.read(onEvent)
  }

  /** Like `drain`, for a caller to whom mounts do not matter. */
  read(onEvent: (id: number, mask: number, name: Buffer) => void): boolean {
    const buffer = this.#buffer
    for (let reads = 0; reads < READS_MAX; reads++) {
      const length = libc.read(this.#fd, buffer, READ_BYTES)
      if (length < 0) return koffi.errno() === os.constants.errno.EAGAIN
      for (let at = 0; at < length;) {
        const mask = buffer.readUInt32LE(at + 4)
        if (mask & IN.Q_OVERFLOW) return false
        const nameAt = at + EVENT_HEAD_BYTES
        const end = nameAt + buffer.readUInt32LE(at + 12)
        onEvent(buffer.readInt32LE(at), mask, buffer.subarray(nameAt, end > nameAt ? buffer.indexOf(0, nameAt) : end))
        at = end
      }
    }
    return false
  }

  /** False for a directory that folds case, where an event may spell a name differently from the listing. */
  hasExactNames(dir: string): boolean {
    const fd = fs.openSync(dir, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW | fs.constants.O_DIRECTORY)
    const flags = new Uint32Array(2)
    const isKnown = libc.ioctl(fd, FS_IOC_GETFLAGS, flags) === 0
    fs.closeSync(fd)
    return isKnown && (flags[0]! & FS_CASEFOLD_FL) === 0
  }

  /** Closing waits until the kernel has freed all watches, so it runs off the main thread. */
  close(): Promise<void> {
    fs.closeSync(this.#mountsFd)
    return new Promise((resolve) => fs.close(this.#fd, () => resolve()))
  }
}

function hasMountBelow(dir: string | null): boolean {
  if (dir === null) return true
  const table = fs.readFileSync(MOUNT_TABLE, 'utf8')
  const unescaped = table.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
  return unescaped.includes(` ${fs.realpathSync(dir)}/`)
}
