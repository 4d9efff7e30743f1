import { describe, expect, it, vi } from 'vitest'
import { checkOneChain, expectOutputsKept, readChain } from '../../helpers/chain.ts'
import { runCli, runJson } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { Talker } from '../../helpers/talker.ts'

/** Ledgers that the node misses. */
const MISSED = 300

// Nodes start many times here, on machines that may be slow.
vi.setConfig({ testTimeout: 400_000 })

/** Stops `node` until the others are `MISSED` ledgers further; resolves with how long it was back until in step, ms. */
async function beAway(cluster: Cluster, node: NodeProcess): Promise<number> {
  const { seq } = await node.waitFor('an answer', () => true)
  await node.stop()
  await cluster.waitForSeq(seq + MISSED, 180_000)
  const startMs = performance.now()
  await node.start()
  await node.waitFor('being in step', (status) => status.sync === 'synced' && status.seq >= seq + MISSED, 180_000)
  return Math.round(performance.now() - startMs)
}

/** With another validator gone, the votes of this one are needed. */
async function expectVotes(cluster: Cluster, by: NodeProcess, ask: () => Promise<void>): Promise<void> {
  const other = cluster.nodes.find((node) => node !== by && node !== cluster.node(0)) as NodeProcess
  await other.stop()
  await ask()
  await other.start()
  await cluster.waitUntilReady()
}

describe('a validator that was away for hundreds of ledgers', () => {
  it('goes on from a later ledger when nobody keeps the ones it missed, and votes again', async () => {
    const cluster = await Cluster.start({ contract: 'obedient.sh', config: { roundtime: 100, history: 16 } })
    const user = await cluster.connect(0)
    expect(await user.ask('note before\n')).toBe('noted before\n')
    const talker = new Talker(user, 'user')
    const node = cluster.node(3)
    const tookMs = await beAway(cluster, node)
    console.log(`in step ${tookMs} ms after its start, without the ledgers between`)
    await talker.stop()
    expect(node.log().some(({ msg }) => /are kept by no peer: the node resumes from ledger/.test(msg))).toBe(true)
    await cluster.waitUntilReady()
    // It has enough of the ledgers before to tell which inputs were taken.
    await expectVotes(cluster, node, async () => expect(await user.ask('note after\n')).toBe('noted after\n'))
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    const hashes = await Promise.all(
      cluster.nodes.map(({ dir }) => runJson<{ root: string; ledger: { ledger: number } }>(['state', 'hash', dir]))
    )
    expect(new Set(hashes.map(({ root }) => root)).size).toBe(1)
    for (const { dir } of cluster.nodes) expect(await runCli(['ledger', 'verify', dir])).toMatchObject({ code: 0 })
  })

  it('replays or copies what it missed when the ledgers are kept, and has the same state', async () => {
    const cluster = await Cluster.start({ contract: 'obedient.sh', config: { roundtime: 100 } })
    const user = await cluster.connect(0)
    const talker = new Talker(user, 'user')
    const node = cluster.node(3)
    const tookMs = await beAway(cluster, node)
    console.log(`in step ${tookMs} ms after its start, with all ledgers`)
    await talker.stop()
    await cluster.waitUntilReady()
    await expectVotes(cluster, node, async () => expect(await user.ask('note after\n')).toBe('noted after\n'))
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    const chain = await checkOneChain(cluster.nodes)
    for (const each of cluster.nodes) expectOutputsKept(await readChain(each), chain.ledgers.length - 5)
    const notes = (chain.state.get('notes') ?? '').split('\n').slice(0, -1)
    expect(notes.at(-1)).toBe('after')
    expect(notes.length).toBe(talker.sent.length + 1)
  })
})
