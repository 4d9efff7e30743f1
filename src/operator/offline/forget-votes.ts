/**
 * The work of `hp-p2p forget-votes`. A validator records what it signs in a journal, so that it never contradicts
 * itself. If it loses that record, it abstains until ledgers have closed without it. When too many validators abstain,
 * none can close, and this command is the operator's way out, at the risk of a fork.
 */

import { withStoppedLedgers } from '../../backup/stores.js'
import { commandLog } from '../../base/command-log.js'
import { exists } from '../../base/files.js'
import { SetAside } from '../../base/set-aside.js'
import { contractPaths } from '../../config/index.js'
import { LedgerStoreError } from '../../ledger/index.js'
import { forgetJournal } from '../../replication/driver/journal-note.js'
import { restoreResultFromFile } from '../../replication/driver/journaled-result.js'

/**
 * Lets a validator vote again at its next start, whatever it has signed before. This is safe only when no node
 * remembers those votes.
 *
 * @throws DirectoryError when its node runs; LedgerStoreError
 */
export async function forgetVotes(dir: string): Promise<void> {
  await withStoppedLedgers(dir, async (ledgers) => {
    const { journal } = contractPaths(dir)
    // This command is also the remedy for a journal that the disk cannot read.
    await restoreResultFromFile(ledgers, journal).catch((error: unknown) => {
      if (error instanceof LedgerStoreError) throw error
    })
    // After a kill between these two steps, the journal still binds the validator.
    await forgetJournal(ledgers)
    if (await exists(journal))
      await new SetAside(journal, commandLog()).move('journal', journal, 'the votes are forgotten')
  })
}
