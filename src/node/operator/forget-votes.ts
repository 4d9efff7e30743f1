import { rm } from 'node:fs/promises'
import { withStoppedLedgers } from '../../backup/stores.js'
import { contractPaths } from '../../config/index.js'
import { forgetJournal } from '../consensus/journal-note.js'

/**
 * Lets a validator vote again at its next start, whatever it has signed before. This is safe only when no node
 * remembers those votes.
 *
 * @throws AdminError when its node runs; LedgerStoreError
 */
export async function forgetVotes(dir: string): Promise<void> {
  await withStoppedLedgers(dir, async (ledgers) => {
    // After a kill between these two steps, the journal still binds the validator.
    await forgetJournal(ledgers)
    await rm(contractPaths(dir).journal, { force: true })
  })
}
