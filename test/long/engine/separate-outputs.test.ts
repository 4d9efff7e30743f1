import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { WIRE } from '../../../src/base/model/wire.ts'
import type { ReplayReport } from '../../../src/cli/debug/replay/replay.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { runCli, runJson } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { installScriptContract } from '../../helpers/hotpocket-script.ts'
import { HotPocket, HotPocketUser } from '../../helpers/hotpocket-user.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'

const WORDS = 'the inputs took effect, but the nodes did not agree on the outputs'

// The network begins at the oldest wire, and must reach the rule by itself.
const config = { interface: 'hotpocket', binary: '/usr/bin/node', binargs: ['index.cjs'], wireversion: WIRE.oldest }
const cluster = await Cluster.create({ nodes: 2, observers: 1, contract: 'echo.sh', config })
const [first, second, observer] = [cluster.node(0), cluster.node(1), cluster.node(2)]
const urls: string[] = []
for (const { dir } of cluster.nodes) {
  const hpport = await findFreePort()
  await editConfig(dir, { hpport })
  installScriptContract(join(dir, 'state'))
  urls.push(`ws://${HOST}:${hpport}`)
}
const [firstUrl, , observerUrl] = urls as [string, string, string]

beforeAll(async () => {
  await cluster.startAll()
  await cluster.waitUntil('the newest wire', () => first.hasLogged(/moves the network to wire version/))
})

/** Writes a file of the state, and counts the runs in a private file, which no rollback undoes. */
const store = (name: string) => `fs.writeFileSync('${name}', 'kept'); fs.appendFileSync('../${name}', 'run;');`

/** A starved observer may copy the state instead of running the contract, but no node runs it twice. */
function expectOneRun(name: string): void {
  const paths = cluster.nodes.map(({ dir }) => join(dir, name)).filter((path) => existsSync(path))
  expect(new Set(paths.map((path) => readFileSync(path, 'utf8')))).toEqual(new Set(['run;']))
}

const WHICH = 'return { node: ctx.publicKey }'

it("one user's output that names the node costs another user's write nothing, and HotPocket's client goes on", async () => {
  const trustedServerKeys = [`ed${first.publicKey}`]
  const [asker, writer] = await Promise.all([
    HotPocketUser.connect(firstUrl),
    HotPocketUser.connect(firstUrl, { protocol: 'bson', trustedServerKeys })
  ])
  const printed = vi.spyOn(console, 'log').mockImplementation(() => {})
  HotPocket.setLogLevel(1)
  onTestFinished(() => {
    HotPocket.setLogLevel(2)
    printed.mockRestore()
  })
  let count = 0
  const { seq, name } = await cluster.waitUntil('a ledger with both inputs', async () => {
    const name = `note-${count++}`
    const [asked, stored] = await Promise.all([asker.send(WHICH), writer.send(`${store(name)} return 'stored'`)])
    return asked.ledgerSeqNo === stored.ledgerSeqNo ? { seq: asked.ledgerSeqNo, name } : null
  })
  expect((await asker.ask(`return fs.existsSync('${name}')`)).outputs).toEqual([true])
  // A starved validator may sign too late for one output, which this client then drops.
  await cluster.waitUntil('a proven output', async () => {
    const { ledgerSeqNo } = await writer.send('return 1')
    await cluster.waitForSeq(ledgerSeqNo + 2)
    return writer.events.some((event) => event.ledgerSeqNo > seq + 1)
  })
  expect([...asker.events, ...writer.events].filter(({ ledgerSeqNo }) => ledgerSeqNo === seq + 1)).toEqual([])
  expect(printed.mock.calls.flat()).toContainEqual(expect.stringContaining('type:outputs_dropped'))
  expect(await asker.client.getLedgerBySeqNo(seq + 1, false, true)).toMatchObject({ outputs: [] })
  await cluster.waitUntilSettled()
  expectOneRun(name)
})

it('a node that is outvoted on the outputs alone keeps its state, and sends the agreed outputs', async () => {
  const user = await HotPocketUser.connect(observerUrl)
  const role = `return ctx.publicKey === 'ed${observer.publicKey}' ? 'observer' : 'validator'`
  expect((await user.ask(`${store('outvoted')} ${role}`)).outputs).toEqual(['validator'])
  await cluster.waitUntilSettled()
  expectOneRun('outvoted')
})

it('dropped outputs are put into words, patch.cfg still changes, and the ledger is fetched, verified and replayed', async () => {
  await observer.stop()
  const update = "const config = await ctx.getConfig(); config.version = '2.0'; await ctx.updateConfig(config);"
  const sent = await runCli(['client', firstUrl, '--timeout', '60', '--send', `${store('told')} ${update} ${WHICH}`])
  expect(sent).toMatchObject({ code: 0, stdout: '' })
  const seq = Number(new RegExp(`outputs dropped in ledger (\\d+): ${WORDS}`).exec(sent.stderr)?.[1])
  const show = async (at: number) => (await callCli(['ledger', 'show', first.dir, String(at)])).stdout
  expect(await show(seq)).toContain(`dropped: ${WORDS}`)
  expect(await show(seq + 1)).toContain('state-only (the outputs were dropped), named in 2/2')
  expect(first.hasLogged(new RegExp(`the outputs of ledger ${seq} are dropped`))).toBe(true)
  const { lastDifference } = await second.waitFor('a report', (status) => status.lastDifference !== null)
  expect(lastDifference?.lines[0]).toMatch(/outputs of ledger \d+ differ, so they are dropped; its state is kept/)
  await HotPocketUser.connect(firstUrl, { contractVersion: '2.0' })

  await observer.start()
  await cluster.waitUntil('the state at the observer', () => existsSync(join(observer.dir, 'state/told')))
  await cluster.waitUntilSettled()
  await cluster.stopAll()

  const [exported, backup] = [join(cluster.dir, 'ledgers'), join(cluster.dir, 'backup')]
  await callJson(['ledger', 'export', first.dir, exported])
  await callJson(['backup', first.dir, backup])
  await callJson(['restore', backup, join(cluster.dir, 'restored')])
  for (const path of [observer.dir, exported, join(cluster.dir, 'restored')]) {
    expect(await callJson(['ledger', 'verify', path])).toMatchObject({ ok: true })
  }
  const replayed = await runJson<ReplayReport>(['replay', first.dir, '--seq', String(seq)])
  expect(replayed).toMatchObject({ ok: true, counts: { stateOnly: 1 } })
})
