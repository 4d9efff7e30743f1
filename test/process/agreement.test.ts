import { describe, expect, it } from 'vitest'
import { checkOneChain, expectOutputsKept, inputsOf } from '../helpers/chain.js'
import { Cluster } from '../helpers/cluster.js'

describe('a network of four', () => {
  it('agrees for 100 ledgers on the inputs of users at all nodes', async () => {
    const cluster = await Cluster.start({ contract: 'counter' })
    const users = await Promise.all([0, 1, 2, 3].map((index) => cluster.connect(index)))
    let sent = 0
    let isOver = false
    // Users take turns in no order: each sends its next input as soon as the last one is answered.
    const talk = async (user: (typeof users)[number]): Promise<void> => {
      while (!isOver) {
        sent += 1
        expect(await user.ask('add 1\n')).toMatch(/^\d+\n$/)
      }
    }
    const reached = cluster
      .node(0)
      .waitFor('ledger 100', ({ seq }) => seq >= 100, 240_000)
      .finally(() => {
        isOver = true
      })
    await Promise.all([reached, ...users.map(talk)])
    await cluster.waitForSeq(100)
    const totals = await Promise.all(users.map((user) => user.ask('get\n')))
    expect(totals).toEqual(Array(4).fill(`${sent}\n`))
    await cluster.waitUntilSettled()
    for (const status of await cluster.statuses()) expect(status.warnings.join()).not.toContain('signed two')
    expect(await cluster.stopAll()).toEqual(Array(4).fill('exit code 0'))
    const chain = await checkOneChain(cluster.nodes)
    expect(inputsOf(chain).filter(({ text }) => text === 'add 1\n')).toHaveLength(sent)
    expect(chain.state.get('counter')).toBe(`${sent}\n`)
    for (const own of chain.all) expectOutputsKept(own, 100)
    for (const node of cluster.nodes) expect(node.faults()).toEqual([])
  })
})
