/**
 * Recovers the last execution result from the consensus journal after a power cut. To save an fsync, the ledger store
 * does not sync a result. A copy goes into the journal instead, together with the message that signs it. See "Execution
 * records" in protocols/storage.md.
 */

import { readFile } from 'node:fs/promises'
import { ifThere } from '../../../base/util/files.ts'
import type { LedgerStore } from '../../../storage/ledger/index.ts'
import { readSoundRecords } from './journal-format.ts'

/**
 * Gives the store back its last result, if a power cut has left it only in the journal. The result depends on no other
 * record, so it is also taken from a damaged journal. Call this before the journal is rewritten or set aside.
 */
export async function restoreResultFromFile(ledgers: LedgerStore, journalPath: string): Promise<void> {
  const bytes = await ifThere(readFile(journalPath))
  if (bytes === null) return
  const copy = readSoundRecords(bytes).findLast((record) => record.execution !== undefined)?.execution
  if (copy !== undefined && ledgers.getGenesis() !== null) await ledgers.executions.restore(copy)
}
