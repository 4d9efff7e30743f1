/** Finds programs, and says why a file cannot be executed, so that an error can name the right remedy: `chmod`, or another mount. */

import { accessSync, constants, statSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import which from 'which'
import { errorCodeOf } from './thrown.ts'

/** True if the mode lets this process execute the file, and the system still refuses. `chmod` cannot help then. */
export function isOnNoexec(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return false
  } catch (error) {
    return errorCodeOf(error) === 'EACCES' && hasExecuteBit(path)
  }
}

function hasExecuteBit(path: string): boolean {
  try {
    const stat = statSync(path)
    const uid = process.getuid?.()
    const isInGroup = process.getgroups?.().includes(stat.gid)
    const bits = uid === 0 ? 0o111 : uid === stat.uid ? 0o100 : isInGroup ? 0o010 : 0o001
    return stat.isFile() && (stat.mode & bits) !== 0
  } catch {
    return false
  }
}

const NOEXEC_ADVICE =
  'its file system is mounted with `noexec`, or a security policy forbids it; use another folder, or mount that one with `exec`'

/** Says what helps with a file that may not be executed. */
export function adviseOnNotExecutable(path: string): string {
  return isOnNoexec(path) ? NOEXEC_ADVICE : '`chmod +x` it'
}

/** True for a file that this user may execute. A folder is none. */
export function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}

/** Skips relative entries of the search path, because the working directory may hold a contract's files. */
export function findAllInPath(name: string, searchPath = process.env.PATH ?? ''): string[] {
  return which.sync(name, { path: searchPath, all: true, nothrow: true })?.filter(isAbsolute) ?? []
}

export function findInPath(name: string, searchPath?: string): string | null {
  return findAllInPath(name, searchPath)[0] ?? null
}
