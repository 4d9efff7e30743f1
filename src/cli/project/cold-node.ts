import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from '../devnet/cluster.js'

const VERDICT_WAIT_MS = 15_000
const POLL_MS = 50

/** The other nodes answer without the cold one. This waits until it has compared its results so far with theirs. */
export async function awaitColdNode({ nodes, signal }: Cluster): Promise<void> {
  const cold = nodes.at(-1)
  if (cold === undefined || nodes.length === 1) return
  const statuses = await Promise.all(nodes.map((node) => node.status()))
  const newest = Math.max(...statuses.map((status) => status?.lastExecution?.seq ?? 0))
  for (const endMs = Date.now() + VERDICT_WAIT_MS; Date.now() < endMs && !signal.aborted; await delay(POLL_MS)) {
    const status = await cold.status()
    if (status === null || status.lastDifference) return
    if ((status.lastExecution?.seq ?? 0) > newest) return
  }
}
