import { readFileSync } from 'node:fs'
import { errorCodeOf } from '../../base/thrown.js'

const WRITABLE_AND_SHARED = /^\S+ .w.s .*\/state\//m

/**
 * True if the process may hold a file of the state in a writable, shared mapping. Only the first write to such a page
 * changes the file's times, so a scan would miss the writes of later ledgers.
 */
export function mapsStateForWriting(pid: number): boolean {
  try {
    return WRITABLE_AND_SHARED.test(readFileSync(`/proc/${pid}/maps`, 'latin1'))
  } catch (error) {
    return errorCodeOf(error) !== 'ENOENT' && errorCodeOf(error) !== 'ESRCH'
  }
}
