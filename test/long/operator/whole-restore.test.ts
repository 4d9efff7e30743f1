import { spawn } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { contractPaths } from '../../../src/config/index.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_PYTHON } from '../../helpers/needs.ts'
import { editConfig } from '../../helpers/node-dir.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { findPython } from '../../helpers/python.ts'
import { warningsOf } from '../../helpers/warnings.ts'

vi.setConfig({ testTimeout: 400_000 })

const backUp = ({ dir }: NodeProcess) => callJson(['backup', dir, `${dir}.hpb`])

async function restore({ dir }: NodeProcess): Promise<{ tip: number }> {
  await rm(dir, { recursive: true })
  return await callJson(['restore', `${dir}.hpb`, dir])
}

/** A closed network is restored. Its two validators have the total 1, and its archive has 101. */
async function restoreNetwork() {
  const cluster = await Cluster.create({ nodes: 2, observers: 1, contract: 'counter', config: { restrict: true } })
  const [validators, archive] = [cluster.nodes.slice(0, 2), cluster.node(2)]
  const startValidators = async (): Promise<void> => {
    await Promise.all(validators.map((node) => node.start()))
    for (const node of validators) await node.waitFor('a quorum', ({ quorum }) => quorum.present === 2)
  }
  await startValidators()
  await cluster.waitUntilReady()
  await callJson(['peers', 'admit', cluster.node(0).dir, archive.publicKey])
  expect(await (await cluster.connect(0)).ask('add 1\n')).toBe('1\n')
  for (const node of validators) await backUp(node)
  await archive.start()
  await cluster.waitUntilReady()
  const user = await cluster.connect(2)
  for (let count = 0; count < 10; count++) await user.ask('add 10\n')
  await backUp(archive)
  await cluster.stopAll()
  for (const node of validators) await restore(node)
  const archiveTip = (await restore(archive)).tip
  return { cluster, validators, archive, archiveTip, startValidators }
}

it("takes three commands on each of four validators, and goes on from an observer's newer backup", async () => {
  const cluster = await Cluster.create({ nodes: 4, observers: 1, contract: 'counter', config: { restrict: true } })
  const [validators, archive, { dir }] = [cluster.nodes.slice(0, 4), cluster.node(4), cluster.node(0)]
  await Promise.all(validators.map((node) => node.start()))
  await cluster.waitUntilReady()
  await callJson(['peers', 'admit', dir, archive.publicKey])
  expect(await (await cluster.connect(0)).ask('add 1\n')).toBe('1\n')
  for (const node of validators) await backUp(node)
  await archive.start()
  await cluster.waitUntilReady()
  expect(await (await cluster.connect(4)).ask('add 100\n')).toBe('101\n')
  await backUp(archive)
  const journal = statSync(contractPaths(dir).journal).ino
  expect(await callJson(['forget-votes', dir, '--force'])).toMatchObject({ outcome: 'votes' })
  expect(statSync(contractPaths(dir).journal).ino).toBe(journal)
  await cluster.stopAll()

  for (const node of cluster.nodes) await restore(node)
  // The node's start may be slow, or may have failed.
  const unstarted = await callCli(['forget-votes', dir, '--timeout', '1'])
  expect(unstarted).toMatchObject({ code: 1, stderr: expect.stringContaining('the node has not started') })
  await Promise.all(validators.slice(0, 3).map((node) => node.start()))
  await cluster.node(0).waitFor('two validators', ({ peers }) => peers === 2)
  const early = await callCli(['forget-votes', dir, '--timeout', '1'])
  expect(early).toMatchObject({ code: 1, stderr: expect.stringContaining('nothing is changed') })
  for (const { publicKey } of [cluster.node(3), archive]) expect(early.stderr).toContain(publicKey)
  await cluster.node(3).start()
  await cluster.node(3).waitFor('the other validators', ({ peers }) => peers === 3)
  // Only the first validator's backup knows the observer.
  const unaware = await callCli(['forget-votes', cluster.node(3).dir, '--timeout', '2'])
  expect(unaware).toMatchObject({ code: 1, stderr: expect.stringMatching(/nothing is changed.*observer/) })
  await archive.start()
  const outcomes: string[] = []
  for (const node of cluster.nodes)
    outcomes.push((await callJson<{ outcome: string }>(['forget-votes', node.dir])).outcome)
  // The fourth validator meets a quorum that votes, and so keeps the protection of its abstention.
  expect(outcomes).toEqual(['votes', 'votes', 'votes', expect.stringMatching(/not-needed|votes/), 'observer'])
  expect(await (await cluster.connect(0)).ask('add 1\n')).toBe('102\n')
  for (const node of cluster.nodes) expect(existsSync(contractPaths(node.dir).evidence)).toBe(false)
})

it('goes on without an observer that its host expels, and tells each node the truth meanwhile', async () => {
  const cluster = await Cluster.create({ nodes: 4, observers: 2, contract: 'counter', config: { restrict: true } })
  const [validators, host] = [cluster.nodes.slice(0, 4), cluster.node(0)]
  const [held, expelled] = [cluster.node(4), cluster.node(5)]
  await Promise.all(validators.map((node) => node.start()))
  await cluster.waitUntilReady()
  await callJson(['peers', 'admit', host.dir, expelled.publicKey])
  await callJson(['peers', 'admit', cluster.node(1).dir, held.publicKey])
  await Promise.all([held.start(), expelled.start()])
  await cluster.waitUntilReady()
  for (const node of validators) await node.waitFor('both observers', ({ peers }) => peers === 5)
  expect(await (await cluster.connect(4)).ask('add 1\n')).toBe('1\n')
  for (const node of [...validators, held]) await backUp(node)
  await cluster.stopAll()
  for (const node of [...validators, held]) await restore(node)
  await Promise.all([...validators, held].map((node) => node.start()))
  for (const node of validators) await node.waitFor('the others', ({ peers }) => peers === 4)

  expect.soft((await callCli(['forget-votes', host.dir, '--timeout', '1'])).stderr).toContain('peers expel')
  expect.soft((await callCli(['status', host.dir])).stdout).toMatch(/restore-waits.*\n.*peers expel/)
  await callJson(['peers', 'expel', host.dir, expelled.publicKey])
  for (const node of validators)
    await node.waitFor('the end of the wait', ({ conditions, uptimeS }) => {
      return uptimeS > 6 && conditions.every(({ code }) => code !== 'restore-waits')
    })
  const waiting = await adminRequest(host.dir, '/v1/status')
  expect(waiting.cutOff).toBeDefined()
  expect.soft(waiting.sync).not.toBe('synced')
  expect.soft(warningsOf(waiting).join()).not.toContain('about a minute')
  for (const { dir } of validators)
    expect.soft(await callCli(['forget-votes', dir])).toMatchObject({
      code: 0,
      stderr: expect.not.stringContaining("node's start")
    })

  const user = await cluster.connect(0)
  expect(await user.ask('add 1\n')).toBe('2\n')
  const { seq } = await adminRequest(host.dir, '/v1/status')
  await cluster.waitUntil('the news', async () => (await held.peers()).some((peer) => (peer.seq ?? 0) >= seq))
  const told = await adminRequest(held.dir, '/v1/status')
  expect.soft(told).toMatchObject({ sync: 'waiting-for-quorum', cutOff: {} })
  expect.soft(told.conditions[0]?.remedy).toMatch(new RegExp(`peers admit.*${held.publicKey}`))
  expect.soft(warningsOf(told).join()).not.toContain('sends no votes')
  expect.soft(told.conditions.filter(({ cause }) => cause.includes(held.publicKey))).toEqual([])
  await callJson(['peers', 'admit', cluster.node(1).dir, held.publicKey])
  await held.waitFor('its return', ({ sync }) => sync === 'synced')
  expect(await (await cluster.connect(4)).ask('add 1\n')).toBe('3\n')
})

it('goes on without a lost observer only by force', async () => {
  const { cluster, archive, startValidators } = await restoreNetwork()
  const { dir } = cluster.node(0)
  await startValidators()
  const waited = await callCli(['forget-votes', dir, '--timeout', '1'])
  expect(waited).toMatchObject({ code: 1, stderr: expect.stringContaining(`1 observer (${archive.publicKey})`) })
  expect(await callJson(['forget-votes', dir, '--force'])).toMatchObject({ outcome: 'votes' })
  expect(await (await cluster.connect(0)).ask('add 1\n')).toBe('2\n')
})

it("waits for an observer's newer backup, and goes on from it", async () => {
  const { cluster, archive, archiveTip, startValidators } = await restoreNetwork()
  await startValidators()
  const answer = (await cluster.connect(0)).ask('add 1\n')
  const found = await cluster.node(0).waitFor('an input', (it) => it.pendingInputs === 1)
  expect(warningsOf(found).join()).toContain(`may have a newer backup: ${archive.publicKey}`)
  await archive.start()
  expect(await answer).toBe('102\n')
  // The archive may have been expelled since the validators' backups, so it has given its ledgers, and got none.
  const { dir } = cluster.node(0)
  // It stays connected, because it might be a relay.
  const held = await cluster.node(0).waitFor('later ledgers', ({ peers, seq }) => peers === 2 && seq > archiveTip + 2)
  expect(held.conditions.map(({ code }) => code)).toContain('restore-holds')
  expect((await adminRequest(archive.dir, '/v1/status')).seq).toBe(archiveTip)
  await callJson(['peers', 'admit', dir, archive.publicKey])
  await cluster.waitUntilReady()
  expect(await (await cluster.connect(2)).ask('add 1\n')).toBe('103\n')
})

it.each([
  ['shorter', 1],
  ['longer', 40]
])('tells an observer that the validators have a %s chain, and takes it back', async (_, writes) => {
  const { cluster, validators, archive, startValidators } = await restoreNetwork()
  for (const { dir } of validators) await callJson(['forget-votes', dir, '--force'])
  await startValidators()
  const user = await cluster.connect(0)
  for (let count = 0; count < writes; count++) await user.ask('add 1\n')
  await callJson(['peers', 'admit', cluster.node(0).dir, archive.publicKey])
  await archive.start()
  await archive.waitFor('its finding', (it) => it.sync === 'forked' && it.userUrls.length === 0 && it.peers === 2)
  await expect(fetch(archive.userUrl.replace('ws', 'http'))).rejects.toThrow()
  const said = JSON.stringify(await adminRequest(archive.dir, '/v1/doctor'))
  expect(said).toContain('on another chain than its validators')
  expect(said).not.toMatch(/unban|forget-votes/)
  expect(await user.ask('add 1\n')).toBe(`${writes + 2}\n`)
  for (const node of cluster.nodes) expect((await node.peers()).filter((it) => it.bannedUntilMs !== null)).toEqual([])

  await callJson(['backup', archive.dir, `${archive.dir}.abandoned`])
  await archive.stop()
  await rename(contractPaths(archive.dir).ledgers, `${archive.dir}.ledgers`)
  await archive.start()
  await cluster.waitUntilReady()
  expect(await (await cluster.connect(2)).ask('add 1\n')).toBe(`${writes + 3}\n`)
})

it('gives a validator that joins, is restored and recovers alone only the advice that it needs', async () => {
  const cluster = await Cluster.start({ nodes: 1, observers: 1, contract: 'counter' })
  const survivor = cluster.node(1)
  const { dir, publicKey } = survivor
  const added = await callCli(['unl', 'add', cluster.node(0).dir, publicKey, '--wait'])
  expect(added).toMatchObject({ code: 0, stderr: expect.not.stringMatching(/no quorum|recover/) })
  await (await cluster.connect(1)).ask('add 5\n')
  await backUp(survivor)
  await cluster.stopAll()
  await restore(survivor)
  await survivor.start()
  await survivor.waitFor('its start', ({ uptimeS }) => uptimeS > 1)
  await survivor.stop()
  const { recovery } = await callJson<{ recovery: string }>(['recover', dir, '--unl', publicKey])
  expect((await callCli(['recover', dir, '--unl', publicKey, '--accept', recovery])).stderr).toContain('forget-votes')
  await callJson(['forget-votes', dir])
  await survivor.start()
  const found = await survivor.waitFor('a ledger', ({ sync }) => sync === 'synced')
  expect(warningsOf(found).join()).not.toMatch(/only validator|hist\//)
})

it('does not bring a node back open into a network that was closed after its backup', async () => {
  const cluster = await Cluster.start({ nodes: 3, contract: 'counter' })
  const node = cluster.node(1)
  await backUp(node)
  await cluster.stopAll()
  for (const { dir } of cluster.nodes) await editConfig(dir, { restrict: true })
  await restore(node)
  await cluster.launchAll()
  await cluster.waitUntil('its stop', () => !node.isRunning)
  expect(node.tail()).toContain('a backup that admits everybody')
  // A supervisor starts it again, perhaps while no closed validator is in reach.
  await cluster.stopAll()
  await node.start()
  expect(await node.exited).toBe('exit code 1')
  await editConfig(node.dir, { restrict: true })
  await cluster.startAll()
  expect(await (await cluster.connect(1)).ask('add 1\n')).toBe('1\n')
})

const PYTHON_PAGE = `
import sys
from hp_client import Client
client = Client(sys.argv[1])
client.read("get")
for _ in client.subscribe(read="get", on_state=lambda state: print(state, client.read("get"), flush=True)):
    pass
`

it('lets clients that stayed open get their state and read again', NEEDS_PYTHON, async () => {
  const project = join(await makeTempDir(), 'project')
  expect(await callCli(['init', project])).toMatchObject({ code: 0 })
  const cluster = await Cluster.start({ nodes: 1, contract: project })
  const node = cluster.node(0)
  const client = await HotPocketClient.connect(node.userUrl, { maxDelayMs: 200 })
  client.on('error', () => {})
  onTestFinished(() => client.close())
  await client.request('add 1')
  await backUp(node)
  for (let count = 0; count < 40; count++) await client.request('add 1')
  const states: unknown[] = []
  const events = await client.subscribe('*', { read: 'get', onState: (state) => states.push(state) })
  const drain = async (): Promise<void> => {
    for await (const _ of events);
  }
  drain().catch(() => {})
  const python = spawn(findPython(), ['-B', '-c', PYTHON_PAGE, node.userUrl.replace('ws', 'http')], {
    env: { PYTHONPATH: 'dist/sdk' },
    stdio: ['ignore', 'pipe', 'inherit']
  })
  onTestFinished(() => void python.kill())
  let printed = ''
  python.stdout.on('data', (chunk) => {
    printed += chunk
  })
  await cluster.waitUntil('the first states', () => printed === '41 41\n' && states.length === 1)

  await node.stop()
  await restore(node)
  await callJson(['forget-votes', node.dir])
  await cluster.startAll()
  await cluster.waitUntil('the restored states', () => printed === '41 41\n1 1\n' && states.length === 2, 120_000)
  expect([...states, await client.read('get')]).toEqual([41, 1, 1])
})
