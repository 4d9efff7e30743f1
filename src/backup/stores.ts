/** Opens the stores of a contract directory for a command, without a node. */
import { withCommandLock } from '../admin/index.js'
import { commandLog } from '../base/command-log.js'
import { withOpen } from '../base/files.js'
import { contractPaths, readRecoveries } from '../config/index.js'
import { LedgerStore } from '../ledger/index.js'
import { StateStore } from '../state/index.js'

/** The store accepts the recoveries that the directory's hp.cfg names. */
export async function withLedgerStore<T>(dir: string, use: (store: LedgerStore) => Promise<T>): Promise<T> {
  const options = { log: commandLog(), recoveries: await readRecoveries(dir) }
  return await withOpen(LedgerStore.open(contractPaths(dir).ledgers, options), use)
}

/** Like `withLedgerStore`, but also locks the directory. @throws AdminError if its node runs */
export function withStoppedLedgers<T>(dir: string, use: (store: LedgerStore) => Promise<T>): Promise<T> {
  return withCommandLock(dir, () => withLedgerStore(dir, use))
}

export function withStateStore<T>(dir: string, use: (store: StateStore) => Promise<T>): Promise<T> {
  const { state, snapshot } = contractPaths(dir)
  return withOpen(StateStore.open({ stateDir: state, metaDir: snapshot, log: commandLog() }), use)
}
