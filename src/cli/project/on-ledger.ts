import type { Cluster } from '../devnet/cluster.js'
import { CliError } from '../errors.js'

/** Fails a test run whose last ledger has an error in `onLedger`, of which the answers show nothing. */
export async function refuseFailedOnLedger({ nodes }: Cluster): Promise<void> {
  for (const node of nodes) {
    const fault = (await node.status())?.lastExecution?.faults?.find(({ kind }) => kind === 'error')
    if (fault !== undefined) throw new CliError(`${fault.found}: the contract's output above shows the error`)
  }
}
