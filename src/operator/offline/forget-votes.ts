/**
 * Advice on `hp-p2p forget-votes`. A validator records what it signs in a journal, so that it never contradicts
 * itself. If it loses that record, it abstains until ledgers have closed without it. When too many validators abstain,
 * none can close, and this command is the operator's way out, at the risk of a fork.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { hasLedgers } from '../../base/system/directory-owner.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { forcesAbstention } from '../../consensus/abstention.ts'
import { quorumOf } from '../../consensus/quorum.ts'
import {
  hasLostVotes,
  mayLackLedgers,
  readAwaitedObservers,
  withStoppedLedgers
} from '../../engine/replication/stopped.ts'

/**
 * Says whether a survivor needs this command after a recovery. Returns null if it will vote without it.
 *
 * @param isWritten false if the node has yet to fetch the recovery, and so does not know the new validators
 */
export async function adviseAfterRecovery(dir: string, key: PublicKey, isWritten: boolean): Promise<string | null> {
  if (!(await hasLedgers(dir))) return null
  return await withStoppedLedgers(dir, async (ledgers) => {
    if (ledgers.getGenesis() === null || !(await hasLostVotes(dir, ledgers))) return null
    const lost = 'This node was restored, or has lost its journal.'
    const command = `hp-p2p forget-votes ${shellWord(dir)}`
    const ifHalted = `${lost} If no ledger closes once all new validators have the recovery, run: ${command}`
    const config = isWritten ? await ledgers.configAt(ledgers.tip().seq + 1) : null
    if (config === null) return ifHalted
    const { unl, threshold } = config
    if (!unl.includes(key)) return null
    // A validator that need not abstain may still wait for an observer that is lost, or has not accepted the recovery.
    if (!forcesAbstention('journal-lost', unl.length, quorumOf(unl.length, threshold)))
      return (await readAwaitedObservers(ledgers)) === null ? null : ifHalted
    if (unl.length > 1) return ifHalted
    // The recovery has settled which ledger is the last.
    const force = (await mayLackLedgers(dir, ledgers)) ? ' --force' : ''
    return `${lost} It closes no ledger unless you first run: ${command}${force}`
  })
}
