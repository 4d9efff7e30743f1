/**
 * `locked`: another process has the store open. `damaged`: the files or their content are broken. `newer-layout`: a
 * newer version wrote the store. `other-network`: the store has another genesis. `weak-key`: the genesis names a
 * validator with a weak key. `missing`: needed data is not stored. `not-empty`: the store has ledgers already.
 * `not-proven`: the given ledgers do not follow from the genesis. `io`: a disk operation failed. `unmerged`: damage
 * prevents writes until the next start repairs it. `closed`: the store was used after `close`.
 */
import { CodedError } from '../../base/util/coded-error.ts'

export type LedgerStoreErrorCode =
  | 'locked'
  | 'damaged'
  | 'newer-layout'
  | 'other-network'
  | 'weak-key'
  | 'missing'
  | 'not-empty'
  | 'not-proven'
  | 'io'
  | 'unmerged'
  | 'closed'

export class LedgerStoreError extends CodedError<LedgerStoreErrorCode> {
  override readonly name = 'LedgerStoreError'
}

/** What an operator can do about a broken store. */
export const REMEDY_DAMAGED =
  'Keep it, because it may have the only copy of some ledgers, and see "A damaged ledger store" in docs/recovery.md.'

export function isDamage(error: unknown): error is LedgerStoreError {
  return error instanceof LedgerStoreError && error.code === 'damaged'
}

/** Returns the result of a read, or null if the data is damaged. */
export async function orNull<T>(reading: Promise<T | null>): Promise<T | null> {
  try {
    return await reading
  } catch (error) {
    if (isDamage(error)) return null
    throw error
  }
}
