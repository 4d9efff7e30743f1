/**
 * Reads and writes the version of the storage format, so that a release refuses data that a newer one has written. The
 * version is kept both in the database and in a file beside it. src/base/util/storage-format.ts says why.
 */
import { dirname } from 'node:path'
import {
  checkFormat,
  parseFormat,
  readFormatFile,
  STORAGE_FORMAT,
  writeFormatFile
} from '../../base/util/storage-format.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { LedgerStoreError } from './errors.ts'
import { KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'
import type { LedgerTable } from './records.ts'

export const FORMAT_MARK: WriteOp = { type: 'put', key: KEYS.layout, value: Buffer.from(String(STORAGE_FORMAT)) }

/** Call this before the database at `path` is opened. @throws LedgerStoreError 'newer-layout' or 'io' */
export async function checkFormatFile(path: string): Promise<void> {
  const format = await readFormatFile(dirname(path)).catch((cause: unknown) => {
    throw new LedgerStoreError('io', `The ledger store ${path} cannot be read: ${messageOf(cause)}`, { cause })
  })
  refuseNewer(path, format)
}

/**
 * Returns the format that the database is marked with. An empty or repaired one without a mark gets this release's.
 *
 * @throws LedgerStoreError 'newer-layout' or 'damaged'
 */
export async function readFormatMark(db: LedgerDb, table: LedgerTable): Promise<number> {
  const bytes = await db.get(KEYS.layout)
  if (bytes === null) {
    // A repair may have lost the mark. The ledgers are then checked individually.
    if (!db.wasMended)
      for await (const _ of db.keys(KEYS.root)) throw table.damaged('the layout version', 'it is missing')
    await db.write([FORMAT_MARK], { sync: true })
    return STORAGE_FORMAT
  }
  const format = parseFormat(Buffer.from(bytes).toString())
  if (format === null) throw table.damaged('the layout version', 'it is not a number')
  refuseNewer(db.path, format)
  return format
}

/**
 * Marks the database with this release's format, and then the file. If the node crashes between the two writes, older
 * releases already refuse the database, and the next start writes the file.
 */
export async function writeFormatMarks(db: LedgerDb, table: LedgerTable): Promise<void> {
  if ((await readFormatMark(db, table)) < STORAGE_FORMAT) await db.write([FORMAT_MARK], { sync: true })
  await writeFormatFile(dirname(db.path))
}

function refuseNewer(path: string, format: number | null): void {
  const problem = checkFormat(dirname(path), format)
  if (problem !== null) throw new LedgerStoreError('newer-layout', problem)
}
