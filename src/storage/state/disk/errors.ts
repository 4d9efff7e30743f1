/** The error type of src/storage/state, and the classification of system errors into damage, a full disk and other faults. */

import { errorCodeOf, messageOf } from '../../../base/util/thrown.ts'

export type StateErrorCode =
  /** An entry that cannot be part of a state: device, socket, pipe, symlink that leaves the tree, bad name. */
  | 'unsupported-entry'
  /** More entries, bytes or depth than the limits allow. */
  | 'limit'
  /** A file kept changing while it was read, or changed between scan and commit. */
  | 'changing'
  /** The caller asked for a root that is not the last scanned one. */
  | 'not-scanned'
  /** The snapshot does not hold what it should: nothing can be restored from it. */
  | 'snapshot-damaged'
  /** The file system has no room left, or no inodes, or the quota is used up. */
  | 'disk-full'
  /** The file system returns other content than was written. */
  | 'not-kept'
  /** Another error of the file system. */
  | 'io'
  /** A source sent bytes that do not match the root. */
  | 'bad-chunk'
  /** No source has what the root asks for; a later attempt resumes from what was fetched. */
  | 'unavailable'

/** Every error of the state store: a code for programs, a message for people, the path inside the state if any. */
export class StateError extends Error {
  override readonly name = 'StateError'
  readonly code: StateErrorCode
  readonly path: string | undefined

  constructor(code: StateErrorCode, message: string, options: { path?: string; cause?: unknown } = {}) {
    super(message, { cause: options.cause })
    this.code = code
    this.path = options.path
  }
}

/** True for a read error of the disk. The data counts as lost, but another copy may be intact. */
export function isUnreadable(error: unknown): boolean {
  return errorCodeOf(error instanceof StateError ? error.cause : error) === 'EIO'
}

/** True if a path does not lead to a regular file. */
export function isNotAFile(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR', 'ELOOP', 'EISDIR'].includes(errorCodeOf(error) ?? '')
}

/** True if the node's user lacks the permission. */
export function isDenied(error: unknown): boolean {
  return ['EACCES', 'EPERM'].includes(errorCodeOf(error instanceof StateError ? error.cause : error) ?? '')
}

/** How the node waits for another process, such as a cleanup, to finish with the state directory. */
export const INTERFERENCE = { pauseMs: 200, tries: 30 }

/** True if another process has changed or removed an entry while the store worked on it. */
export function isInterference(error: unknown): boolean {
  if (isStateError(error, 'changing')) return true
  const cause = error instanceof StateError ? error.cause : error
  return isNotAFile(cause) || errorCodeOf(cause) === 'EEXIST' || errorCodeOf(cause) === 'ENOTEMPTY'
}

/** Wraps any error in a StateError whose message names the activity. */
export function toStateError(error: unknown, doing: string): StateError {
  if (error instanceof StateError) return error
  const reason = messageOf(error)
  const errno = errorCodeOf(error)
  if (errno === 'ENOSPC' || errno === 'EDQUOT') {
    return new StateError('disk-full', `no room left while ${doing} (${reason})`, { cause: error })
  }
  // The path limit of macOS is below the state's own. The contract has caused this error, not the disk.
  if (errno === 'ENAMETOOLONG') {
    return new StateError('unsupported-entry', 'a path of the state is too long for this system', { cause: error })
  }
  return new StateError('io', `${doing} failed: ${reason}`, { cause: error })
}

export function isStateError(error: unknown, ...codes: StateErrorCode[]): error is StateError {
  return error instanceof StateError && codes.includes(error.code)
}
