import type { Logger } from 'pino'
import { spellOutAmbiguous } from '../../../base/util/duration.ts'
import type { NodeConfig } from '../../../config/index.ts'
import type { LedgerStore } from '../../../storage/ledger/index.ts'

/** Returns the config for a node whose store keeps everything because of a doubtful `history`. Nothing else is erased then. */
export function withHistoryInForce(
  config: NodeConfig,
  { history }: Pick<LedgerStore, 'history'>,
  log: Logger
): NodeConfig {
  if (history === config.history) return config
  const given = String(config.history)
  const warning = `"history": "${given}" would delete days of ledgers, so the node keeps all for now: ${spellOutAmbiguous(given)} in hp.cfg, and restart the node`
  log.warn(warning)
  return { ...config, history, warnings: [...config.warnings, warning] }
}
