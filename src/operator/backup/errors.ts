import { CodedError } from '../../base/util/coded-error.ts'
import { errorCodeOf, isDiskFull, messageOf } from '../../base/util/thrown.ts'
import { explainNoRoom } from '../../storage/state/index.ts'

/**
 * `io`: a disk operation failed. `exists`: the target path is taken. `no-archive`: the file is of another kind.
 * `newer-version`: a newer version wrote the file. `damaged`: the file is truncated or altered. `not-proven`: its
 * ledgers do not follow from its genesis. `other-network`: the local ledgers have another genesis. `no-fit`: its
 * ledgers and the local ledgers do not form one chain. `missing`: the requested data is not kept. `busy`: another
 * backup is being written. `key`: a key of age is invalid, missing or wrong. `not-copied`: a backup has not reached its
 * destination.
 */
export type ArchiveErrorCode =
  | 'io'
  | 'exists'
  | 'no-archive'
  | 'newer-version'
  | 'damaged'
  | 'not-proven'
  | 'other-network'
  | 'no-fit'
  | 'missing'
  | 'busy'
  | 'key'
  | 'not-copied'

export class ArchiveError extends CodedError<ArchiveErrorCode> {
  override readonly name = 'ArchiveError'
}

/** Wraps a file system error in an ArchiveError 'io' that names the action. Other errors pass unchanged. */
export function toArchiveError(error: unknown, doing: string): unknown {
  if (!(error instanceof Error) || error instanceof ArchiveError) return error
  const code = errorCodeOf(error)
  if (code === undefined || !('syscall' in error)) return error
  const why = isDiskFull(error) ? `${explainNoRoom(error)}, and try again (${code})` : messageOf(error)
  return new ArchiveError('io', `${doing}: ${why}`, { cause: error })
}
