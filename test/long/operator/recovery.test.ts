import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import type { StateDiffView } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { runJson } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import type { User } from '../../helpers/user.ts'
import { warningsOf } from '../../helpers/warnings.ts'

async function checkAll(cluster: Cluster, counter: string): Promise<void> {
  await cluster.waitUntilReady()
  await cluster.waitUntilSettled()
  await cluster.stopAll()
  const chain = await checkOneChain(cluster.nodes)
  expect(chain.state.get('counter')).toBe(counter)
  for (const node of cluster.nodes) {
    expect(await callJson(['ledger', 'verify', node.dir])).toMatchObject({ ok: true })
  }
}

/** The data files of the ledger store, the largest first. */
async function dataFiles(node: NodeProcess): Promise<string[]> {
  const dir = contractPaths(node.dir).ledgers
  const names = (await readdir(dir)).filter((name) => /\.(log|ldb)$/.test(name))
  const files = await Promise.all(
    names.map(async (name) => ({ name, bytes: (await readFile(join(dir, name))).length }))
  )
  return files.sort((a, b) => b.bytes - a.bytes).map(({ name }) => join(dir, name))
}

// Nodes start many times here, on machines that may be slow.
vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 })

// Each test harms another node, so that the second repair hides nothing from the check at the end.
describe('a network with damaged files', async () => {
  // The pauses between ledgers let a starved node catch up.
  const cluster = await Cluster.create({ contract: 'counter', config: { roundtime: 2000 } })
  let user: User
  let counter = 0
  const addOne = async () => expect(await user.ask('add 1\n')).toBe(`${++counter}\n`)
  const closeLedgers = (count: number) => cluster.closeLedgers(count, user, 'get\n')
  beforeAll(async () => {
    await cluster.startAll()
    user = await cluster.connect(0)
    await addOne()
    await cluster.waitUntilSettled()
  })

  it('tells what the files of a node differ in from the state of a peer', async () => {
    const node = cluster.node(1)
    const planted = join(contractPaths(node.dir).state, 'planted')
    const diff = ['state', 'diff', node.dir, cluster.node(0).publicKey]
    await cluster.waitUntil('equal states', async () => (await runJson<{ isEqual: boolean }>(diff)).isEqual)
    // The node removes the file after its next execution, which may come before or during the comparison.
    const found = await cluster.waitUntil('the difference', async () => {
      await writeFile(planted, 'not agreed')
      const { code, stdout } = await callCli([...diff, '--files', '--json'])
      if (code !== 0) return null
      const { differences } = JSON.parse(stdout) as StateDiffView
      return differences.find(({ path }) => path === 'planted') ?? null
    })
    expect(found.kind).toBe('removed')
    await addOne()
    await cluster.waitUntil('the repair', () => !existsSync(planted))
  })

  it('helps a validator with damaged ledgers to go on from what is left, or from nothing', async () => {
    await closeLedgers(20)
    const hurt = cluster.node(3)

    // A clean stop would leave the write-ahead log empty.
    await hurt.kill()
    const [file] = await dataFiles(hurt)
    await truncate(file as string, Math.floor((await readFile(file as string)).length / 2))
    await addOne()
    await hurt.start()
    await cluster.waitUntilReady()
    await closeLedgers(3)

    await hurt.stop()
    const { ledgers } = contractPaths(hurt.dir)
    await rm(join(ledgers, 'CURRENT'))
    await hurt.start()
    await cluster.waitUntilReady()

    await hurt.stop()
    await rename(ledgers, `${ledgers}.damaged`)
    await addOne()
    await hurt.start()
    await cluster.waitUntilReady()
    await closeLedgers(3)
    await checkAll(cluster, `${counter}\n`)
  })
})

describe('a validator that was alone, restored from a backup', () => {
  it('closes no ledger beside those that others may have, and goes on once its operator says that there are none', async () => {
    const cluster = await Cluster.start({ nodes: 1, contract: 'counter' })
    const node = cluster.node(0)
    expect(await (await cluster.connect(0)).ask('add 5\n')).toBe('5\n')
    await cluster.waitUntilSettled()
    await cluster.stopAll()
    const file = `${node.dir}.hpb`
    await runJson(['backup', node.dir, file])
    await rm(node.dir, { recursive: true })
    await callJson(['restore', file, node.dir])
    await cluster.launchAll()
    const { seq } = await node.waitFor('its word', (status) =>
      warningsOf(status).some((it) => it.includes('forget-votes'))
    )
    const user = await cluster.connect(0)
    user.send('add 1\n')
    await node.waitFor('an input that waits', ({ pendingInputs }) => pendingInputs === 1)
    expect((await node.status())?.seq).toBe(seq)
    expect(await runJson(['forget-votes', node.dir])).toMatchObject({ outcome: 'votes' })
    expect(await (await cluster.connect(0)).ask('add 1\n')).toBe('6\n')
    await checkAll(cluster, '6\n')
  })
})

describe('exported ledgers', () => {
  it('are imported into a new node of the network, which goes on from there', async () => {
    const cluster = await Cluster.start({ nodes: 2, observers: 1, contract: 'counter' })
    const user = await cluster.connect(0)
    expect(await user.ask('add 5\n')).toBe('5\n')
    await cluster.waitUntilSettled()
    const source = cluster.node(1)
    await source.stop()
    const file = join(cluster.dir, 'ledgers.hpl')
    const made = await runJson<{ last: number }>(['ledger', 'export', source.dir, file])
    expect(await callJson(['ledger', 'verify', file])).toMatchObject({ ok: true, last: made.last })
    const target = cluster.node(2)
    await target.stop()
    const paths = contractPaths(target.dir)
    await rm(paths.hist, { recursive: true })
    await mkdir(paths.hist)
    expect(await callJson(['ledger', 'import', target.dir, file])).toMatchObject({ added: made.last, tip: made.last })
    const cut = join(cluster.dir, 'cut.hpl')
    await writeFile(cut, (await readFile(file)).subarray(0, -100))
    expect(await callCli(['ledger', 'import', target.dir, cut])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('not copied or written completely')
    })
    await source.start()
    await target.start()
    await cluster.waitUntilReady()
    expect(await user.ask('add 2\n')).toBe('7\n')
    await checkAll(cluster, '7\n')
  })
})
