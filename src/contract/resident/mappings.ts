/** Detects a resident program that could change the state unnoticed through mmap. Such a program is not kept alive. */

import { openSync, readFileSync } from 'node:fs'
import { lacksSharedWritableMapping } from '../../base/system/shared-mappings.ts'
import { withFd } from '../../base/util/files.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'

const WRITABLE_AND_SHARED = /^\S+ .w.s .*\/state\//m
const BUT_NO_INDEX = /^\S+ .w.s .*\/state\/.*(?<!-shm)$/m

/**
 * True if the process may hold a file of the state in a writable, shared mapping. Only the first write to such a page
 * changes the file's times, so a scan would miss the writes of later ledgers.
 *
 * @param resetsIndexes the program overwrites SQLite's files `-shm` at the end of each execution, as an adapter does
 */
export function mapsStateForWriting(pid: number, resetsIndexes = false): boolean {
  try {
    return withFd(openSync(`/proc/${pid}/maps`, 'r'), (fd) => {
      if (lacksSharedWritableMapping(fd)) return false
      return (resetsIndexes ? BUT_NO_INDEX : WRITABLE_AND_SHARED).test(readFileSync(fd, 'latin1'))
    })
  } catch (error) {
    return errorCodeOf(error) !== 'ENOENT' && errorCodeOf(error) !== 'ESRCH'
  }
}
