import { describe, expect, it } from 'vitest'
import type { SimulatedCluster } from '../../cluster/simulated.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { warningsOf } from '../../helpers/warnings.ts'

const JOURNAL = '/node/hist/journal'
/** A validator that lost its journal is silent for about a minute, and never for less than this. */
const SILENT_MS = 50_000
const DAY_MS = 86_400_000

async function expectOneChainOf(cluster: SimulatedCluster, inputs: string[]): Promise<void> {
  expect(await cluster.inputs()).toEqual(inputs)
  for (const node of cluster.nodes) expect(node.hasLogged(/signed two|left out|faulty/), node.tail()).toBe(false)
}

describe('a validator without its journal', () => {
  it("hands its users' inputs on, and votes again a minute after the loss", async () => {
    const cluster = await Cluster.simulate()
    await cluster.startAll()
    const user = await cluster.connect(0)
    await user.ask('before')
    const node = cluster.node(3)
    await node.kill()
    node.whole.machine.files.remove(JOURNAL)
    const lostMs = cluster.nowMs
    await node.start()
    await node.waitFor('its silence', (status) => /does not vote/.test(warningsOf(status).join()))
    await cluster.waitUntilReady()
    expect(node.hasLogged(/does not vote until .* a minute or more: .* journal is gone/)).toBe(true)
    // A second start does not make it forget that it has forgotten.
    await node.kill()
    await node.start()
    await cluster.waitUntilReady()
    expect(await user.ask('meanwhile')).toMatch(/ 2 meanwhile$/)
    const own = await cluster.connect(3)
    expect(await own.ask('handed on')).toMatch(/ 3 handed on$/)

    await cluster.waitUntil('its votes', () => node.hasLogged(/this validator votes again/), 150_000)
    expect(cluster.nowMs - lostMs).toBeGreaterThan(SILENT_MS)
    // With another one dead, its votes are needed.
    await cluster.node(2).kill()
    expect(await user.ask('after')).toMatch(/ 4 after$/)
    expect(await own.ask('own after')).toMatch(/ 5 own after$/)
    await cluster.node(2).start()
    await expectOneChainOf(cluster, ['before', 'meanwhile', 'handed on', 'after', 'own after'])
  })

  it('votes again soon, where the clocks ran a month ahead and were corrected', async () => {
    const cluster = await Cluster.simulate()
    for (const { whole } of cluster.nodes) whole.machine.skewMs = 30 * DAY_MS
    await cluster.startAll()
    for (const node of cluster.nodes) {
      await node.kill()
      node.whole.machine.skewMs = 0
    }
    const node = cluster.node(3)
    node.whole.machine.files.remove(JOURNAL)
    await cluster.startAll()
    const found = await node.waitFor('the clocks to be noticed', (status) => status.timeAheadMs > 0)
    expect(found.timeAheadMs).toBeGreaterThan(29 * DAY_MS)
    expect(warningsOf(found).join()).toMatch(/agreed time is (29|30) days.* ahead of the clocks/)
    await cluster.waitUntil('its votes', () => node.hasLogged(/this validator votes again/))
    await cluster.waitUntil('the words in its log', () => node.hasLogged(/agreed time is \d+ days.* ahead/))
    // With another one dead, its votes are needed.
    await cluster.node(2).kill()
    expect(await (await cluster.connect(0)).ask('after')).toMatch(/ 1 after$/)
    await expectOneChainOf(cluster, ['after'])
  })
})
