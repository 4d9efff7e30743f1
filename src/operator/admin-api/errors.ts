import { DirectoryError } from '../../base/system/directory-error.ts'
import { CodedError } from '../../base/util/coded-error.ts'

export type AdminErrorCode =
  /** No node runs on the directory. */
  | 'not-reachable'
  /** A node runs there already. */
  | 'already-running'
  /** The node runs, but cannot serve users now. */
  | 'not-ready'
  | 'timeout'
  | 'not-found'
  | 'bad-request'
  /** The node refuses the operation, and the message gives the reason. */
  | 'refused'
  | 'bad-answer'
  | 'failed'

export class AdminError extends CodedError<AdminErrorCode> {
  override name = 'AdminError'
}

/** Programs that use the package's exports know a locked or closed directory as an `AdminError`. */
export function rethrowAsAdminError(error: unknown): never {
  throw error instanceof DirectoryError ? new AdminError(error.code, error.message) : error
}
