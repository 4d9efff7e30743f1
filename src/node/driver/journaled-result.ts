/** A result shares the journal's sync with the message that signs it. See docs/development/storage.md, "Execution records". */
import { readFile } from 'node:fs/promises'
import { ifThere } from '../../base/files.js'
import type { LedgerStore } from '../../ledger/index.js'
import { JournalError, type JournalRecord, parseJournal } from './journal-format.js'

/** Gives the store back its last result, if a power cut has left it only in the journal. */
export async function restoreResult(ledgers: LedgerStore, records: readonly JournalRecord[]): Promise<void> {
  const copy = records.findLast((record) => record.execution !== undefined)?.execution
  if (copy !== undefined && ledgers.getGenesis() !== null) await ledgers.executions.restore(copy)
}

/** The same for a stopped node. A damaged journal is left to the caller, who reports it or sets it aside. */
export async function restoreResultFromFile(ledgers: LedgerStore, journalPath: string): Promise<void> {
  const bytes = await ifThere(readFile(journalPath))
  if (bytes === null) return
  try {
    await restoreResult(ledgers, parseJournal(bytes).records)
  } catch (error) {
    if (!(error instanceof JournalError)) throw error
  }
}
