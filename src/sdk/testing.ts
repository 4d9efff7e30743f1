// The entry point of the test harness for Node.js. It runs a contract inside the test's process, on simulated
// validators and without a node. The build makes one file of it, which has no dependencies and may be copied.
import type { TestNetwork, TestOptions } from './testing/api.ts'
import { SimulatedNetwork } from './testing/network.ts'

export type * from './testing/api.ts'

/**
 * Imports a contract into this process, and runs its first ledger. `contract` is the file that calls `serve`, and may be a
 * bundle. While a ledger runs, the harness changes the process's current folder to a simulated node's.
 */
export function startNetwork(contract: string | URL, options: TestOptions = {}): Promise<TestNetwork> {
  return SimulatedNetwork.start(contract, options)
}
