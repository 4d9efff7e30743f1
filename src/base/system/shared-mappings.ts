/**
 * Checks quickly that a process has no shared, writable memory mapping, through which a resident program could change
 * the state unnoticed. It uses PROCMAP_QUERY of Linux 6.11, which is cheaper than reading /proc/PID/maps.
 */

import os from 'node:os'
import koffi from 'koffi'

/** The request's number and the byte order in this file are those of these architectures. */
const ARCHITECTURES = ['x64', 'arm64']
const PROCMAP_QUERY = 0xc068_6611
const QUERY_BYTES = 104
const QUERY = { WRITABLE: 0x2, SHARED: 0x8, COVERING_OR_NEXT: 0x10 }

let ioctl: ((fd: number, request: number, query: Buffer) => number) | undefined
/** `struct procmap_query` begins with its size, the flags, and the address from which on it searches. */
const query = Buffer.alloc(QUERY_BYTES)

/**
 * True if the process has no mapping that is writable and shared. False if it has one, or the kernel cannot say.
 *
 * @param fd of /proc/PID/maps
 */
export function lacksSharedWritableMapping(fd: number): boolean {
  if (process.platform !== 'linux' || !ARCHITECTURES.includes(process.arch)) return false
  ioctl ??= koffi.load(null).func('int ioctl(int fd, unsigned long request, void *value)')
  query.fill(0)
  query.writeUInt32LE(QUERY_BYTES, 0)
  query.writeUInt32LE(QUERY.WRITABLE | QUERY.SHARED | QUERY.COVERING_OR_NEXT, 8)
  return ioctl(fd, PROCMAP_QUERY, query) !== 0 && koffi.errno() === os.constants.errno.ENOENT
}
