import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from '../devnet/cluster.ts'

const COMPARISON_WAIT_MS = 15_000
const POLL_MS = 50

/**
 * Waits until the cold node has compared its results with the agreed ones. That is the last node of a `dev` network,
 * which restarts a resident program for each ledger, and so exposes a program that relies on its memory. The others
 * form a quorum without it, so `dev --once` could otherwise exit before the difference is reported.
 */
export async function awaitColdNode({ nodes, signal }: Cluster): Promise<void> {
  const cold = nodes.at(-1)
  if (cold === undefined || nodes.length === 1) return
  const statuses = await Promise.all(nodes.map((node) => node.status()))
  const newest = Math.max(...statuses.map((status) => status?.lastExecution?.seq ?? 0))
  for (const endMs = Date.now() + COMPARISON_WAIT_MS; Date.now() < endMs && !signal.aborted; await delay(POLL_MS)) {
    const status = await cold.status()
    if (status === null || status.lastDifference) return
    if ((status.lastExecution?.seq ?? 0) > newest) return
  }
}
