import type { Cluster } from '../devnet/cluster.ts'
import { CliError } from '../errors.ts'

/**
 * Fails `dev --once` if the contract's `onLedger` hook threw an error in the last ledger, or if a job has failed. No
 * answer would show that.
 */
export async function refuseFailedOnLedger({ nodes }: Cluster): Promise<void> {
  for (const node of nodes) {
    const fault = (await node.status())?.lastExecution?.faults?.find(({ kind }) => kind === 'error')
    if (fault !== undefined) throw new CliError(`${fault.found}: the contract's output above shows the error`)
  }
}
