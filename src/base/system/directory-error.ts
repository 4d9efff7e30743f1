import { CodedError } from '../util/coded-error.ts'

export type DirectoryErrorCode =
  /** A node holds the lock. */
  | 'already-running'
  /** The directory belongs to another user. */
  | 'not-reachable'
  /** A command holds the lock, or a newer release has used the directory. */
  | 'refused'
  | 'failed'

/** This process may not work on a node's directory. The message says why, and what to do. */
export class DirectoryError extends CodedError<DirectoryErrorCode> {
  override readonly name = 'DirectoryError'
}
