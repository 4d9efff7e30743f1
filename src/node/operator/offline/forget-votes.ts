import { withStoppedLedgers } from '../../../backup/stores.js'
import { commandLog } from '../../../base/command-log.js'
import { exists } from '../../../base/files.js'
import { SetAside } from '../../../base/set-aside.js'
import { contractPaths } from '../../../config/index.js'
import { forgetJournal } from '../../driver/journal-note.js'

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
    const { journal } = contractPaths(dir)
    if (await exists(journal))
      await new SetAside(journal, commandLog()).move('journal', journal, 'the votes are forgotten')
  })
}
