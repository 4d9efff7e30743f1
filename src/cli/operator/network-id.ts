import { exists } from '../../base/files.js'
import { networkIdOf } from '../../codec/index.js'
import { contractPaths, type NodeConfig } from '../../config/index.js'
import { ConfigDates } from '../../ledger/config-dates.js'
import type { Hash } from '../../model/index.js'
import { createGenesis } from '../../replication/genesis.js'
import { withLedgersIfAny } from './node-api.js'

async function scanState(stateDir: string): Promise<Hash> {
  const { EMPTY_ROOT, hashState } = await import('../../state/index.js')
  if (!(await exists(stateDir))) return EMPTY_ROOT
  return (await hashState(stateDir)).root
}

/** Returns the full network id in a stopped node's ledgers. Without ledgers, returns the id that its next start creates. */
export async function findNetworkId(config: NodeConfig): Promise<string> {
  const stored = await withLedgersIfAny(config.dir, (ledgers) => ledgers.fullNetworkId())
  if (stored !== null) return stored
  const stateRoot = await scanState(contractPaths(config.dir).state)
  const genesis = createGenesis(config.contractId, config.consensus, stateRoot)
  return new ConfigDates(genesis.config).fullIdOf(networkIdOf(genesis))
}
