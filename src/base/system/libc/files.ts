/**
 * Binds Linux's calls for files and descriptors, such as sealed memory files, close-on-exec, statx and read-ahead.
 * types.ts documents each call.
 */

import { closeSync, existsSync, openSync, readdirSync, writeSync } from 'node:fs'
import { orElse } from '../../util/thrown.ts'
import { type Binders, bindFcntl, type CLibrary, systemError } from './binding.ts'
import { POSIX } from './constants.ts'

// These constants of Linux are the same on every architecture that Node.js runs on.
const MFD_CLOEXEC = 0x1
const MFD_ALLOW_SEALING = 0x2
const MFD_NOEXEC_SEAL = 0x8
const MFD_EXEC = 0x10
const F_SETPIPE_SZ = 1031
const F_ADD_SEALS = 1033
/** F_SEAL_SEAL, SHRINK, GROW, WRITE. */
const SEAL_ALL = 0xf
const CLOSE_RANGE_CLOEXEC = 4
const FD_MAX = 0xffff_ffff
const POSIX_FADV_WILLNEED = 3
const AT_EMPTY_PATH = 0x1000
/** STATX_MODE, STATX_CTIME, STATX_SIZE, STATX_BLOCKS. */
const STATX_WANTED = 0x682

const ATTRIBUTE_MAX = 64

/** Descriptors, and files in memory. */
export const files: Pick<
  Binders,
  'growPipe' | 'createProgram' | 'createFile' | 'seal' | 'protectDescriptors' | 'lookAt' | 'prefetch' | 'readAttribute'
> = {
  growPipe: (c) => {
    const fcntl = bindFcntl(c)
    return (fd, bytes) => void fcntl(fd, F_SETPIPE_SZ, bytes)
  },

  prefetch: (c) => {
    const fadvise = c.func('int posix_fadvise(int fd, long offset, long length, int advice)')
    return (fd, offset, bytes) => void fadvise(fd, offset, bytes, POSIX_FADV_WILLNEED)
  },

  readAttribute: (c) => {
    const getxattr = c.func('long getxattr(const char *path, const char *name, void *value, size_t size)')
    return (path, name) => {
      const value = Buffer.alloc(ATTRIBUTE_MAX)
      const size = Number(getxattr(path, name, value, value.length))
      return size < 0 ? null : value.toString('latin1', 0, size)
    }
  },

  createProgram: (c) => {
    const create = bindCreate(c)
    const seal = files.seal(c)
    return (name, content) => {
      const fd = create(name, MFD_EXEC)
      try {
        writeSync(fd, content)
        seal(fd)
        // A file cannot be executed while it is open for writing.
        return openSync(`/proc/self/fd/${fd}`, 'r')
      } finally {
        closeSync(fd)
      }
    }
  },

  createFile: (c) => {
    const create = bindCreate(c)
    return (name) => create(name, MFD_NOEXEC_SEAL)
  },

  seal: (c) => {
    const fcntl = bindFcntl(c)
    return (fd) => {
      if (fcntl(fd, F_ADD_SEALS, SEAL_ALL) !== 0) throw systemError('fcntl', c.errno())
    }
  },

  protectDescriptors: (c) => {
    const fcntl = bindFcntl(c)
    const closeRange = orElse(() => c.func('int close_range(unsigned int first, unsigned int last, int flags)'), null)
    return () => {
      // A single call suffices if the kernel (5.11) and the C library have close_range.
      if (closeRange?.(3, FD_MAX, CLOSE_RANGE_CLOEXEC) === 0 || !existsSync('/proc/self/fd')) return
      for (const name of readdirSync('/proc/self/fd')) {
        if (Number(name) >= 3) fcntl(Number(name), POSIX.F_SETFD, POSIX.FD_CLOEXEC)
      }
    }
  },

  // statx(2) costs a tenth of what fs.fstat does.
  lookAt: (c) => {
    // musl has it only since 1.2.5.
    const statx = orElse(
      () => c.func('int statx(int dir, const void *path, int flags, unsigned int mask, _Out_ uint8_t *facts)'),
      null
    )
    const facts = Buffer.alloc(256)
    const noPath = Buffer.alloc(1)
    const readNumber = (offset: number) => facts.readUInt32LE(offset) + facts.readUInt32LE(offset + 4) * 2 ** 32
    return (fd) => {
      if (statx?.(fd, noPath, AT_EMPTY_PATH, STATX_WANTED, facts) !== 0) return null
      const size = readNumber(40)
      const blocks = readNumber(48)
      const mode = facts.readUInt16LE(28)
      // The ctime's seconds are cut to 20 bits, so that one number holds them and the nanoseconds exactly.
      return { size, blocks, mode, changed: (readNumber(96) % 2 ** 20) * 1e9 + facts.readUInt32LE(104) }
    }
  }
}

function bindCreate(c: CLibrary): (name: string, kind: number) => number {
  const memfdCreate = c.func('int memfd_create(const char *name, unsigned int flags)')
  return (name, kind) => {
    const flags = MFD_CLOEXEC | MFD_ALLOW_SEALING
    let fd = memfdCreate(name, flags | kind)
    // Before 6.3 every such file could be executed, and these flags were unknown.
    if (fd < 0) fd = memfdCreate(name, flags)
    if (fd < 0) throw systemError('memfd_create', c.errno())
    return fd
  }
}
