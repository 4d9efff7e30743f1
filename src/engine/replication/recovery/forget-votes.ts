/**
 * Gives up a validator's votes, for `hp-p2p forget-votes`. A running node does the same as a stopped one: it closes its
 * journal, drops it, and starts again. So the consensus core has no way to end an abstention on request.
 */

import type { Logger } from 'pino'
import { exists } from '../../../base/util/files.ts'
import { SetAside } from '../../../base/util/set-aside.ts'
import { type LedgerStore, LedgerStoreError } from '../../../storage/ledger/index.ts'
import type { Lifecycle } from '../../lifecycle/lifecycle.ts'
import type { ConsensusDriver } from '../driver/consensus-driver.ts'
import { forgetJournal } from '../driver/journal-note.ts'
import { restoreResultFromFile } from '../driver/journaled-result.ts'
import type { RestoreGate } from './restore-gate.ts'

interface Voter {
  driver: Pick<ConsensusDriver, 'abstention' | 'config'>
  restoreGate: Pick<RestoreGate, 'awaited'>
}

export function isHeldByLostVotes({ driver: { abstention, config }, restoreGate }: Voter): boolean {
  if (abstention === null) return restoreGate.awaited.length > 0
  // Peers repair a damaged ledger. A lone validator has none, and can only give its lock up.
  return abstention.cause === 'lock-unreadable' ? config.unl.length === 1 : abstention.cause !== 'history-incomplete'
}

/** The journal must be closed. */
export async function dropJournal(ledgers: LedgerStore, journal: string, log: Logger): Promise<void> {
  // This is also the remedy for a journal that the disk cannot read.
  await restoreResultFromFile(ledgers, journal).catch((error: unknown) => {
    if (error instanceof LedgerStoreError) throw error
  })
  // After a kill between these two steps, the journal still binds the validator.
  await forgetJournal(ledgers)
  if (await exists(journal)) await new SetAside(journal, log).move('journal', journal, 'the votes are forgotten')
}

/**
 * Call this after the ledger store is opened and before the journal is, so that it acts between their closing.
 *
 * The returned function restarts the node. Its argument is asked once consensus has stopped, because a validator that
 * has begun to vote in the meantime must keep those votes.
 */
export function prepareForgetting(
  ledgers: LedgerStore,
  journal: string,
  lifecycle: Lifecycle,
  log: Logger
): (isStillDue: () => boolean) => void {
  let isDue = (): boolean => false
  lifecycle.onStop('forgetting the votes', () => (isDue() ? dropJournal(ledgers, journal, log) : undefined))
  return (isStillDue) => {
    isDue = isStillDue
    lifecycle.restart('the operator lets this validator forget its votes, so the node starts again')
  }
}
