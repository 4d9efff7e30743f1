// The test harness for Node.js. The build makes one file of it, which has no dependencies and may be copied.
import type { TestNetwork, TestOptions } from './testing/api.js'
import { SimulatedNetwork } from './testing/network.js'

export type * from './testing/api.js'

/**
 * Imports a contract, and runs its first ledger in this process. The contract's own copy of the library does the work, so
 * `contract` may be a bundle. While a ledger runs, the process's current folder is that of a node.
 */
export function startNetwork(contract: string | URL, options: TestOptions = {}): Promise<TestNetwork> {
  return SimulatedNetwork.start(contract, options)
}
