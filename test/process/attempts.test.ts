import { describe, expect, it, vi } from 'vitest'
import { ATTEMPTS_MAX } from '../../src/storage/ledger/index.ts'
import { onCleanup } from '../helpers/cleanup.ts'
import { Cluster } from '../helpers/cluster.ts'
import type { NodeProcess } from '../helpers/node-process.ts'

/** Without a sandbox a contract can end its node, in place of the system where memory runs out. */
const config = { sandbox: 'off', exectimeout: 120_000 }

/** Each node starts four times, on a machine that may have much else to do. */
const STARTS_MS = 240_000

vi.setConfig({ testTimeout: 2 * STARTS_MS })

/** Starts nodes again that end, as an operator's system does. Returns how often it was each. */
function watchOver(cluster: Cluster): Map<NodeProcess, number> {
  const starts = new Map<NodeProcess, number>()
  let isOver = false
  onCleanup(async () => {
    isOver = true
  })
  const watch = async (node: NodeProcess): Promise<void> => {
    for (;;) {
      await node.exited
      if (isOver) return
      starts.set(node, (starts.get(node) ?? 0) + 1)
      await node.start()
    }
  }
  for (const node of cluster.nodes) void watch(node)
  return starts
}

const hasGivenUp = (node: NodeProcess): boolean =>
  node
    .log()
    .some(({ msg }) => /execution of ledger \d+ failed: this node ended in each of 3 attempts/.test(String(msg)))

describe('an execution', () => {
  it('that ends all nodes at each start has failed after a few, and the network goes on', async () => {
    const cluster = await Cluster.start({ contract: 'node-killer.sh', config })
    const user = await cluster.connect(0)
    expect(await user.ask('before\n')).toBe('before\n')
    const starts = watchOver(cluster)
    user.send('kill\n')
    const isGivenUp = () => cluster.nodes.filter(hasGivenUp).length >= 3
    await cluster.waitUntil('a quorum to give the execution up', isGivenUp, STARTS_MS)
    await cluster.waitUntilReady()
    expect(await (await cluster.connect(1)).ask('after\n')).toBe('after\n')
    for (const count of starts.values()) expect(count).toBeLessThanOrEqual(ATTEMPTS_MAX)
  })
})
