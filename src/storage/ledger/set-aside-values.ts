/** Copies values of the ledger store to hist/set-aside before a repair deletes or overwrites them. */

import type { SetAsideKind } from '../../base/util/set-aside.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { LedgerStoreError, orNull } from './errors.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'

type Ops = Iterable<WriteOp> | AsyncIterable<WriteOp>

/**
 * Sets aside the values that `ops` would delete or change, if there are any. Each becomes a line of JSON with `key` and
 * `value`, the value in base64.
 *
 * @throws LedgerStoreError 'io'; the caller must not write `ops` then
 */
export async function setAsideValues(
  db: LedgerDb,
  ops: Ops,
  why: string,
  kind: SetAsideKind = 'replaced-values'
): Promise<void> {
  const lines = linesOf(db, ops)
  const first = await lines.next()
  if (first.done) return
  try {
    await db.aside.copy(kind, prepend(first.value, lines), why)
  } catch (error) {
    const message = `The ledger store ${db.path} needs a repair, and its old data cannot be set aside: ${messageOf(error)}. Make room on that disk, or check it for faults, and start again.`
    throw new LedgerStoreError('io', message, { cause: error })
  }
}

async function* linesOf(db: LedgerDb, ops: Ops): AsyncGenerator<Buffer> {
  for await (const op of ops) {
    // A value that LevelDB cannot read is kept with its file, when that file is repaired.
    const old = await orNull(db.get(op.key))
    if (old === null || (op.type === 'put' && Buffer.compare(old, op.value) === 0)) continue
    yield Buffer.from(`${JSON.stringify({ key: op.key.toString(), value: Buffer.from(old).toString('base64') })}\n`)
  }
}

async function* prepend<T>(first: T, rest: AsyncIterable<T>): AsyncGenerator<T> {
  yield first
  yield* rest
}
