/**
 * The entry point for commands that work on a stopped node. It opens the stores of a node directory, and is their only
 * way to the vote journal, which must stay consistent with the ledger store.
 */

import { commandLog } from '../../base/logs/command-log.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { acquireNodeLock } from '../../base/system/directory-lock.ts'
import { exists, withOpen } from '../../base/util/files.ts'
import { ConfigError, contractPaths, readRecoveries } from '../../config/index.ts'
import { LedgerStore, type LedgerStoreOptions } from '../../storage/ledger/store.ts'
import { StateStore } from '../../storage/state/store.ts'
import { inspectJournalFile, JournalError } from './driver/journal.ts'
import { beginJournal, hasLostJournal } from './driver/journal-note.ts'
import { restoreResultFromFile } from './driver/journaled-result.ts'
import { dropJournal } from './recovery/forget-votes.ts'
import { readAwaitedObservers } from './recovery/restore-gate.ts'

export { readVotes } from './recovery/last-votes.ts'
export { listRecoveries } from './recovery/recoveries.ts'
export { readAwaitedObservers } from './recovery/restore-gate.ts'

/**
 * A recovery is an unsigned ledger that operators add after the quorum is lost. The store trusts one only if hp.cfg or
 * `accepted` lists its hash. If hp.cfg is invalid, the store still opens, and throws that error only when it has to
 * check a recovery that `accepted` does not list.
 */
export async function openLedgerStore(dir: string, accepted: readonly Hash[] = []): Promise<LedgerStore> {
  const options: LedgerStoreOptions = { log: commandLog(), recoveries: accepted, blockingReads: true }
  try {
    options.recoveries = [...(await readRecoveries(dir)), ...accepted]
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    options.recoveriesError = error
  }
  return await LedgerStore.open(contractPaths(dir).ledgers, options)
}

/** For `join`, which has its own log, and whose reads must not block its connections. */
export function createLedgerStore(dir: string, options: LedgerStoreOptions): Promise<LedgerStore> {
  return LedgerStore.open(contractPaths(dir).ledgers, options)
}

export function withLedgerStore<T>(dir: string, use: (store: LedgerStore) => Promise<T>): Promise<T> {
  return withOpen(openLedgerStore(dir), use)
}

/** Like `withLedgerStore`, but also locks the directory. @throws DirectoryError if its node runs */
export async function withStoppedLedgers<T>(dir: string, use: (store: LedgerStore) => Promise<T>): Promise<T> {
  await using _lock = await acquireNodeLock(dir, 'command')
  return await withLedgerStore(dir, use)
}

export function openStateStore(dir: string, log = commandLog(), isGuarded = false): Promise<StateStore> {
  const { state, snapshot } = contractPaths(dir)
  return StateStore.open({ stateDir: state, metaDir: snapshot, log, isGuarded })
}

export function withStateStore<T>(dir: string, use: (store: StateStore) => Promise<T>): Promise<T> {
  return withOpen(openStateStore(dir, commandLog(), true), use)
}

/** Gives the store its last result back, if a power cut has left that only in the journal. */
export function restoreLastResult(dir: string, ledgers: LedgerStore): Promise<void> {
  return restoreResultFromFile(ledgers, contractPaths(dir).journal)
}

/** Records that a key which was made a moment ago has never voted, so that its node need not abstain. */
export function beginVotes(dir: string, ledgers: LedgerStore, newKey: PublicKey): Promise<void> {
  return beginJournal(ledgers, contractPaths(dir).journal, newKey)
}

/** True if the validator was restored or has lost its journal, and still abstains for that reason. */
export function hasLostVotes(dir: string, ledgers: LedgerStore): Promise<boolean> {
  return hasLostJournal(ledgers, contractPaths(dir).journal)
}

/** True if the node has not run since its restore, although other nodes may have later ledgers than its backup. */
export async function mayLackLedgers(dir: string, ledgers: LedgerStore): Promise<boolean> {
  const observers = await readAwaitedObservers(ledgers)
  if (observers === null || (await exists(contractPaths(dir).journal))) return false
  return observers.length > 0 || (await ledgers.configAt(ledgers.tip().seq + 1))?.unl.length !== 1
}

/** Returns the journal's size, or its damage with the remedy. Throws if the file cannot be read. */
export async function inspectVotes(
  dir: string,
  networkId: Hash,
  key: PublicKey
): Promise<{ records: number; bytes: number } | { damage: string }> {
  try {
    return await inspectJournalFile(contractPaths(dir).journal, networkId, key)
  } catch (error) {
    if (error instanceof JournalError) return { damage: error.message }
    throw error
  }
}

/**
 * Lets a validator vote again at its next start, whatever it has signed before. This is safe only when no node
 * remembers those votes.
 *
 * @param isCareful changes nothing, and returns false, if the node `mayLackLedgers`
 * @throws DirectoryError when its node runs; LedgerStoreError
 */
export function forgetVotes(dir: string, isCareful = false): Promise<boolean> {
  return withStoppedLedgers(dir, async (ledgers) => {
    if (isCareful && (await mayLackLedgers(dir, ledgers))) return false
    await dropJournal(ledgers, contractPaths(dir).journal, commandLog())
    return true
  })
}
