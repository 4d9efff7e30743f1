/**
 * The work of `hp-p2p rekey`: gives a directory that already has ledgers a new key. It also starts an empty vote
 * journal for that key. Otherwise the node would assume that it had lost its journal, and would abstain from voting.
 */

import { glob, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { PublicKey } from '../../base/model/index.ts'
import { hasLedgers } from '../../base/system/directory-owner.ts'
import { type RekeyResult, readConfigValues, replaceKey } from '../../config/index.ts'
import { beginVotes, restoreLastResult, withLedgerStore } from '../../engine/replication/stopped.ts'
import { rethrowAsAdminError } from '../admin-api/index.ts'

/**
 * Gives a node directory a new key pair, and drops the old key's journal. The caller ensures that no
 * node runs on it.
 */
export async function rekeyContractDir(dir: string): Promise<RekeyResult> {
  // The old key's journal may hold the only copy of a result that users were told.
  if (await hasLedgers(dir).catch(rethrowAsAdminError))
    await withLedgerStore(dir, (ledgers) => restoreLastResult(dir, ledgers))
  await deleteRescuedCopies(dir)
  // After a crash between these steps, either key counts as having lost its journal.
  const result = await replaceKey(dir)
  if (!result.isGiven) await adoptNewKey(dir, result.publicKey)
  return result
}

/** A copy that `rescueKeys` has made of the key in hp.cfg would go to whoever gets this directory. */
async function deleteRescuedCopies(dir: string): Promise<void> {
  const { seckey } = await readConfigValues(dir)
  if (typeof seckey !== 'string' || seckey === '') return
  for await (const name of glob(['cfg/rescued-*-hp.cfg', 'hist/rescued-*-hp.cfg'], { cwd: dir })) {
    const path = join(dir, name)
    if ((await readFile(path, 'utf8')).includes(JSON.stringify(seckey.toLowerCase()))) await rm(path)
  }
}

/**
 * Starts the journal of a key that has never signed anything. Only the command that has just made the key may call
 * this.
 */
export async function adoptNewKey(dir: string, key: PublicKey): Promise<void> {
  if (!(await hasLedgers(dir))) return
  await withLedgerStore(dir, (ledgers) => beginVotes(dir, ledgers, key))
}
