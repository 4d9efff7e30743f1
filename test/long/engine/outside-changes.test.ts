/** Somebody changes state/ of a new project's nodes, for each kind of program. */

import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { BY_HAND, expectReported, startArchive, tamper, waitUntilIdle } from '../../helpers/archive.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'

const conditionsOf = async (node: NodeProcess) => (await node.waitFor('its status', () => true)).conditions ?? []

describe.each(['resident', 'one-shot', 'command', 'server'] as const)('a %s program', (kind) => {
  it('does not see a change from outside while its only validator is idle, stopped or killed', async () => {
    const { cluster, file } = await startArchive(kind, 1)
    const node = cluster.node(0)
    for (const name of ['january', 'february']) await file(name)
    await waitUntilIdle(cluster)
    expect((await conditionsOf(node)).map(({ code }) => code)).not.toContain('state-changed')

    tamper(node)
    expect(await file('march')).toBe('february=paid january=paid march=paid seed=paid')
    await expectReported(node, 1)

    await node.stop()
    tamper(node)
    await cluster.startAll()
    expect(await file('april')).toBe('april=paid february=paid january=paid march=paid seed=paid')
    await expectReported(node, 2)

    await waitUntilIdle(cluster)
    await node.kill()
    tamper(node)
    await cluster.startAll()
    expect(await file('may')).toBe('april=paid february=paid january=paid march=paid may=paid seed=paid')
    await expectReported(node, 3)
  })

  it('never sees the same cleanup on four validators', async () => {
    const { cluster, file } = await startArchive(kind, 4)
    for (const name of ['january', 'february']) await file(name)
    await waitUntilIdle(cluster)
    for (const node of cluster.nodes) tamper(node)
    expect(await file('march')).toBe('february=paid january=paid march=paid seed=paid')
    await cluster.waitUntilSettled()
    for (const node of cluster.nodes) {
      await expectReported(node, 1)
      expect(node.warnings().filter(({ msg }) => /not the agreed|void/.test(msg))).toEqual([])
    }
  })
})

it('says what helps if the only validator has lost both copies of a file', async () => {
  const { cluster, file } = await startArchive('resident', 1)
  const node = cluster.node(0)
  // The journal of a running node could bring the file back.
  await node.stop()
  await cluster.startAll()
  await waitUntilIdle(cluster)
  for (const copy of ['state', 'hist/state/snapshot']) fs.rmSync(join(node.dir, copy, 'seed'))
  const waiting = file('january').catch(() => 'lost')
  const isStuck = ({ cause, remedy }: { cause: string; remedy: string | null }) =>
    cause.includes('cannot undo') && remedy?.includes('put the old files back') === true
  await node.waitFor('the advice', ({ conditions = [] }) => conditions.some(isStuck))
  await node.waitFor('diverged', ({ conditions = [] }) => conditions.some(({ code }) => code === 'diverged'))
  const diverged = (await conditionsOf(node)).find(({ code }) => code === 'diverged')
  expect(`${diverged?.cause} ${diverged?.remedy}`.split('restore')[0]).toContain('put the old files back')
  await node.stop()
  await waiting
  fs.writeFileSync(join(node.dir, 'state/seed'), 'paid')
  await cluster.startAll()
  expect(await file('march')).toContain('march=paid seed=paid')
})

it('reports nothing after a crash in the middle of an execution', async () => {
  const { cluster, file } = await startArchive('one-shot', 1)
  const node = cluster.node(0)
  await file('january')
  const slow = file('slow').catch(() => 'lost')
  await cluster.waitUntil('the execution', () => fs.existsSync(join(node.dir, 'state/slow-later')))
  await node.kill()
  await slow
  await cluster.startAll()
  expect(await file('march')).toContain('january=paid march=paid')
  expect((await conditionsOf(node)).map(({ code }) => code)).not.toContain('state-changed')
  expect(fs.existsSync(join(node.dir, 'hist/set-aside'))).toBe(false)
})

it("keeps a server's save that comes after its ledger, also when a file is added meanwhile", async () => {
  const { cluster, file } = await startArchive('server', 1)
  const node = cluster.node(0)
  await file('late')
  await cluster.waitUntilSettled()
  fs.writeFileSync(join(node.dir, 'state/import'), BY_HAND)
  await cluster.waitUntil('the late save', async () => (await file('march')).includes('late-later=paid'))
  const conditions = await conditionsOf(node)
  expect(conditions.find(({ code }) => code === 'state-changed')?.cause).toMatch(
    /Z: "state\/import" was added; those files/
  )
  expect(fs.readdirSync(join(node.dir, 'hist/set-aside'))).toEqual(['state-added-1'])
})

it('says that requests fail while another program keeps writing, and goes on when that ends', async () => {
  const { cluster, file } = await startArchive('resident', 1)
  const node = cluster.node(0)
  await file('january')
  await waitUntilIdle(cluster)
  const writer = setInterval(() => fs.appendFileSync(join(node.dir, 'state/app.log'), 'line\n'), 20)
  onTestFinished(() => clearInterval(writer))
  const isReported = ({ code }: { code: string }) => code === 'state-keeps-changing'
  const waiting = file('february')
  const { conditions } = await node.waitFor('the report', ({ conditions = [] }) => conditions.some(isReported))
  expect(conditions?.find(isReported)).toMatchObject({
    breaks: expect.arrayContaining(['requests']),
    cause: expect.stringContaining('"state/app.log" was added')
  })
  clearInterval(writer)
  await waiting
  expect(await file('march')).toContain('january=paid march=paid')
  expect((await conditionsOf(node)).some(isReported)).toBe(false)
})

it('names the file that must go if the only validator has got it in both copies', async () => {
  const { cluster, file } = await startArchive('resident', 1)
  const node = cluster.node(0)
  await file('january')
  await node.stop()
  for (const copy of ['state', 'hist/state/snapshot']) fs.writeFileSync(join(node.dir, copy, '.DS_Store'), '')
  await node.start()
  const isNamed = ({ cause }: { cause: string }) => cause.includes('"state/.DS_Store"')
  const { conditions } = await node.waitFor('the name', ({ conditions = [] }) => conditions.some(isNamed))
  expect(conditions?.find(isNamed)?.remedy).toContain('move the added files out of state/')
  expect(JSON.stringify(conditions)).not.toContain('check that disk')
  await node.stop()
  fs.rmSync(join(node.dir, 'state/.DS_Store'))
  await cluster.startAll()
  expect(await file('march')).toBe('january=paid march=paid seed=paid')
})
