import { networkIdOf } from '../../base/codec/index.ts'
import type { Hash } from '../../base/model/index.ts'
import { exists } from '../../base/util/files.ts'
import { contractPaths, type NodeConfig } from '../../config/index.ts'
import { createGenesis } from '../../engine/peers/genesis.ts'
import { adminRequest } from '../../operator/admin-api/index.ts'
import { ConfigDates } from '../../storage/ledger/config-dates.ts'
import { orOffline, withLedgers, withLedgersIfAny } from './node-api.ts'

/** Returns the full network id of a running or stopped node that has ledgers. It is `bare` if they do not tell. */
export async function readFullNetworkId(dir: string, bare: Hash): Promise<string> {
  const running = () => adminRequest(dir, '/v1/id').then(({ fullNetworkId }) => fullNetworkId)
  return (await orOffline(running, () => withLedgers(dir, (ledgers) => ledgers.fullNetworkId()))) ?? bare
}

async function scanState(stateDir: string): Promise<Hash> {
  const { EMPTY_ROOT, hashState } = await import('../../storage/state/index.ts')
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
