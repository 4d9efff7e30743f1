/** File locks with flock(2). The kernel releases a lock however its process exits, so a lock is never stale. */
import { constants } from 'node:os'
import { systemError } from './libc/binding.ts'
import { POSIX } from './libc/constants.ts'
import { openLibrary } from './libc.ts'

let flock: ((fd: number, operation: number) => number) | undefined

/**
 * Returns false if another open file holds a lock that conflicts. The lock lasts until `fd` is closed.
 * Throws an error with the system's code.
 */
export function tryLock(fd: number, kind: 'exclusive' | 'shared'): boolean {
  const c = openLibrary()
  if (c === null) throw systemError('flock', constants.errno.ENOSYS)
  flock ??= c.func('int flock(int fd, int operation)')
  if (flock(fd, (kind === 'shared' ? POSIX.LOCK_SH : POSIX.LOCK_EX) | POSIX.LOCK_NB) === 0) return true
  const errno = c.errno()
  if (errno === constants.errno.EWOULDBLOCK) return false
  throw systemError('flock', errno)
}
