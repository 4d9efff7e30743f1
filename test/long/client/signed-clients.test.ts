import { execFile } from 'node:child_process'
import { copyFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { HotPocketClient, loadOrCreateKeyFile, QuorumClient, verifyReceipt } from '../../../src/client/node.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { findPython } from '../../helpers/python.ts'
import { writeTree } from '../../helpers/trees.ts'

const fileOf = (path: string) => new URL(path, import.meta.url).pathname
const SLOW = { timeoutMs: 200_000 }

const cluster = await Cluster.create({
  nodes: 1,
  observers: 1,
  contract: 'switch.sh',
  config: { reads: 'on', readtimeout: 60_000, unsignedinputs: 'off' }
})
for (const { dir } of cluster.nodes) {
  await copyFile(fileOf('../../fixtures/clients/contract.mjs'), join(dir, 'bin/contract.mjs'))
  await copyFile(fileOf('../../../dist/sdk/contract.js'), join(dir, 'bin/hp-contract.mjs'))
  await writeFile(join(dir, 'bin/command'), 'exec node bin/contract.mjs\n')
}
await cluster.startAll()
const [validator, observer] = [cluster.node(0), cluster.node(1)]
const network = (await validator.waitFor('its status', () => true)).fullNetworkId as string
const keyFile = join(cluster.dir, 'user.key')

it('`client` signs, verifies, and writes receipts that `verify` accepts', async () => {
  const file = join(cluster.dir, 'receipts.json')
  const client = (...args: string[]) => runCli(['client', observer.userUrl, '--timeout', '100', ...args])
  const asked = await client('--network', network, '--receipt', file, '--request', 'bytes', '--request', 'nonsense')
  expect(asked).toMatchObject({ code: 3, stdout: '0x00ff\n', stderr: expect.stringContaining('unknown') })
  expect((await readFile(file, 'utf8')).trim().split('\n')).toHaveLength(2)
  expect(await runCli(['verify', file, '--network', network])).toMatchObject({
    code: 3,
    stdout: expect.stringMatching(/agreed on its answer.*REFUSED/s)
  })
  expect(await client('--send', 'nonsense')).toMatchObject({ code: 1, stdout: 'error: unknown\n' })
  const strange = await client('--network', 'ab'.repeat(32) + network.slice(64), '--send', 'add')
  expect(strange).toMatchObject({ code: 1, stderr: expect.stringContaining(`of the network ${network.slice(0, 64)}`) })
}, 300_000)

it.each([-20, 20])(
  '`client --network` sends although its clock is off by %i minutes',
  async (minutes) => {
    const preload = join(cluster.dir, `clock${minutes}.cjs`)
    await writeFile(preload, `const { now } = Date\nDate.now = () => now() + ${minutes} * 60_000\n`)
    const command = ['client', observer.userUrl, '--timeout', '100', '--network', network, '--request', 'bytes']
    const args = ['--require', preload, fileOf('../../../dist/cli/bin.cjs'), ...command]
    expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('0x00ff\n')
  },
  300_000
)

it('`deploy` warns of a web server that no browser could write to', async () => {
  const notesOn = async (name: string, keys: object) => {
    const tree = { 'contract.json': JSON.stringify({ binary: 'node', binargs: ['bin/a.js'], ...keys }), 'bin/a.js': '' }
    const project = writeTree(join(cluster.dir, name), tree)
    const { code, stderr } = await callCli(['deploy', validator.dir, project, '--dry-run', '--no-try'])
    expect(code).toBe(0)
    return stderr
  }
  expect(await notesOn('shut', { adapter: 'http' })).toMatch(/403 signed_only.*"onetimeusers": true/)
  expect(await notesOn('inviting', { adapter: 'http', onetimeusers: true })).not.toContain('signed_only')
  expect(await notesOn('no-server', {})).not.toContain('signed_only')
}, 300_000)

it('a QuorumClient works where only signed inputs count', async () => {
  const client = await QuorumClient.connect([validator.userUrl, observer.userUrl], { agree: 2 })
  onTestFinished(() => client.close())
  expect(await client.request('who', SLOW)).toBe(client.publicKey)
}, 300_000)

it('requests run once and in order although their node is killed', async () => {
  const client = await HotPocketClient.connect([observer.userUrl, validator.userUrl], { network })
  onTestFinished(() => client.close())
  const before = await client.request<number>('get', SLOW)
  const answers: Promise<number>[] = []
  for (let sent = 0; sent < 60; sent++) {
    answers.push(client.request('add', SLOW))
    if (sent % 10 === 0) await new Promise((resolve) => setTimeout(resolve, 5))
    if (sent === 40) await observer.kill()
  }
  expect(await Promise.all(answers)).toEqual(answers.map((_, index) => before + index + 1))
  expect(await client.request('get', SLOW)).toBe(before + 60)
}, 300_000)

it('the Python client signs, reads and subscribes without any package', {
  ...NEEDS_PYTHON,
  timeout: 300_000
}, async () => {
  if (observer.isRunning) await observer.kill()
  await writeFile(join(cluster.dir, 'hp_client.py'), (await runCli(['client', '--python'])).stdout)
  await copyFile(fileOf('../../fixtures/clients/user.py'), join(cluster.dir, 'user.py'))
  const urls = [observer, validator].map(({ userUrl }) => userUrl.replace('ws', 'http'))
  // Without site-packages, the client uses its own ed25519.
  const args = ['-S', 'user.py', keyFile, network, ...urls]
  const facts = JSON.parse((await promisify(execFile)(findPython(), args, { cwd: cluster.dir })).stdout)
  const { publicKey } = await loadOrCreateKeyFile(keyFile)
  const totals = [0, 1, 2].map((step) => facts.totals[0] + step)
  expect(facts).toMatchObject({
    totals,
    events: totals,
    refused: 'contract_error',
    users: [publicKey, publicKey, publicKey],
    bytes: ['00ff', '00ff'],
    raw: `${totals[2]}\n`,
    errors: ['contract_error', 'no_effect', 'wrong_network', 'connect_failed'],
    slips: ['TypeError', 'TypeError', 'wrong_network']
  })
  expect(verifyReceipt(facts.receipt, { network })).toMatchObject({ user: publicKey, request: 'add' })
})
