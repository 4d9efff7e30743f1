/**
 * Makes one write through mmap, so that storage/state/scan/file-times.ts can test whether a file system updates its timestamps
 * for such writes.
 */

import fs from 'node:fs'
import koffi from 'koffi'

// These values are the same on Linux and macOS.
const PROT_READ_WRITE = 0x3
const MAP_SHARED = 0x1
const MAP_FAILED = -1

function bindLibc() {
  const library = koffi.load(null)
  return {
    mmap: library.func('intptr_t mmap(void *at, size_t length, int protection, int flags, int fd, long offset)'),
    munmap: library.func('int munmap(intptr_t at, size_t length)'),
    memchr: library.func('intptr_t memchr(intptr_t at, int byte, size_t length)'),
    read: library.func('long read(int fd, intptr_t into, size_t length)')
  }
}

let libc: ReturnType<typeof bindLibc> | undefined

/**
 * Reads the first byte of a file through a shared mapping, and then overwrites it with zero. The read comes first because
 * some file systems notice only a page's first use. Returns false if the file cannot be written in this way.
 *
 * @param between if given, the byte is written twice, with this call in between
 */
export function zeroThroughMapping(fd: number, between?: () => void): boolean {
  libc ??= bindLibc()
  const zeros = fs.openSync('/dev/zero', 'r')
  const at: number | bigint = libc.mmap(null, 1, PROT_READ_WRITE, MAP_SHARED, fd, 0)
  try {
    if (Number(at) === MAP_FAILED) return false
    libc.memchr(at, 0, 1)
    // The kernel does the write, because on a full disk a write of this process would kill it with SIGBUS.
    if (between && Number(libc.read(zeros, at, 1)) === 1) between()
    const count = libc.read(zeros, at, 1)
    libc.munmap(at, 1)
    return Number(count) === 1
  } finally {
    fs.closeSync(zeros)
  }
}
