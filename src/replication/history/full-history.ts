import type { NodeConfig } from '../../config/index.js'
import type { LedgerStore } from '../../ledger/index.js'

/** True if the node has every ledger, and will delete none. */
export function keepsFullHistory(
  { history }: Pick<NodeConfig, 'history'>,
  ledgers: Pick<LedgerStore, 'first'>
): boolean {
  return history === 'full' && ledgers.first() <= 1
}
