import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { skipFor } from '../../helpers/needs.ts'
import { unpackRelease } from '../../helpers/release.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { waitUntil } from '../../helpers/wait.ts'

const NEEDS_SANDBOX = skipFor(await findSandboxLack())
const cluster = await Cluster.start({ contract: 'echo.sh', nodes: 1 })
const { dir } = cluster.node(0)
const project = join(cluster.dir, 'project')
await callCli(['init', project, '--template', 'node'])

function writeContract(options: string): void {
  const source = `import { serve } from './hp-contract.mjs'\nserve(() => 'ok', { ${options} })\n`
  writeFileSync(join(project, 'bin/contract.mjs'), source)
}
const deploy = () => callCli(['deploy', dir, project, '--wait', '200'])
const SOUND = "migrations: [({ state }) => state.set('tax', 19)]"

it('the dry run, the deploy, status and doctor name a failing onLedger and a missing migration', async () => {
  const both = /onLedger has thrown an error.*migration 1 has run, but/s
  writeContract(SOUND)
  expect(await deploy()).toMatchObject({ code: 0, stderr: expect.not.stringMatching(/onLedger|migration/) })
  writeContract("onLedger() { throw new Error('no bell') }")
  const tried = await callCli(['deploy', dir, project, '--dry-run'])
  expect(tried.stderr).toContain('no bell')
  for (const ended of [tried, await deploy()])
    expect(ended).toMatchObject({ code: 0, stderr: expect.stringMatching(both) })
  for (const command of ['status', 'doctor']) expect((await callCli([command, dir])).stdout).toMatch(both)
  writeContract(SOUND)
  await deploy()
  expect((await callCli(['status', dir])).stdout).not.toMatch(/onLedger|migration/)
})

it('a deploy that would skip a migration is rolled back, and says how to accept an edit', async () => {
  const edited = SOUND.replace('tax', 'vat')
  writeContract(edited)
  const refusal = /migration 1 is not what ran in that place.* with this step at the end: (.*\}\))/
  const tried = await callCli(['deploy', dir, project, '--dry-run'])
  const ended = await deploy()
  for (const each of [tried, ended]) expect(each).toMatchObject({ code: 1, stderr: expect.stringMatching(refusal) })
  // The later tests go on with the first list, so the accepting step runs only on a copy.
  writeContract(`${edited.slice(0, -1)}, ${refusal.exec(ended.stderr)?.[1]}]`)
  expect(await callCli(['deploy', dir, project, '--dry-run'])).toMatchObject({ code: 0 })
})

it('a deploy approves nothing if the library of release 0.12 would skip a migration', NEEDS_SANDBOX, async () => {
  const [old, library] = [join(cluster.dir, 'release'), join(project, 'bin/hp-contract.mjs')]
  await unpackRelease('12', old)
  const current = readFileSync(library)
  onTestFinished(() => writeFileSync(library, current))
  copyFileSync(join(old, 'project/bin/hp-contract.mjs'), library)
  writeContract(SOUND.replace('tax', 'vat'))
  const list = async () => (await callCli(['deploy', dir, '--list'])).stdout
  const before = await list()
  for (const flags of [['--dry-run'], []])
    expect(await callCli(['deploy', dir, project, ...flags])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('migration 1 has changed since it ran')
    })
  expect(await list()).toBe(before)
  writeContract(SOUND)
  expect(await deploy()).toMatchObject({ code: 0 })
})

it.each([
  ['would have the network', { sandboxnetwork: 'host' }],
  ['has no valid hp.cfg', { roundtime: 'soon' }]
])('a deploy that waits fails for a skipped migration if a run on a copy %s', async (name, keys) => {
  const [library, config] = [join(project, 'bin/hp-contract.mjs'), join(dir, 'cfg/hp.cfg')]
  for (const path of [library, config]) {
    const before = readFileSync(path)
    onTestFinished(() => writeFileSync(path, before))
  }
  const old = await makeTempDir()
  await unpackRelease('12', old)
  copyFileSync(join(old, 'project/bin/hp-contract.mjs'), library)
  writeFileSync(config, JSON.stringify({ ...JSON.parse(readFileSync(config, 'utf8')), ...keys }))
  writeContract(SOUND.replace('tax', name))
  const { code, stderr } = await deploy()
  expect(stderr).toMatch(/not known whether the program skips.*in force, but migration 1 has changed/s)
  expect([code, stderr.includes('tried on a copy')]).toEqual([1, false])
  expect(await callCli(['deploy', dir, 'previous', '--wait', '200'])).toMatchObject({ code: 0 })
})

it('status names a failed job across a crash, and jobs run without a request', async () => {
  const schedule = "(ledger) => { for (const kind of ['good', 'bad']) ledger.schedule(kind, { at: ledger.time + 1 }) }"
  const good = "good: (_, { state }) => state.set('runs', state.get('runs', 0) + 1)"
  writeContract(`${SOUND.slice(0, -1)}, ${schedule}], jobs: { ${good}, bad() { throw new Error('no bell') } }`)
  expect(await deploy()).toMatchObject({ code: 0 })
  const isNamed = async () => (await callCli(['status', dir])).stdout.includes('the job bad has failed')
  await waitUntil('the warning', isNamed)
  await cluster.node(0).kill()
  await cluster.node(0).start()
  await waitUntil('the warning after the crash', isNamed)
  await cluster.node(0).stop()
  expect(readFileSync(join(dir, 'state/kv.tree/root'), 'utf8')).toContain('runs\t1\n')
})

it('a job that crashes the program fails no request, and the other jobs run once', async () => {
  await cluster.node(0).start()
  await waitUntil('the node', async () => (await callCli(['status', dir])).stdout.includes('the job bad has failed'))
  const source = `import { serve } from './hp-contract.mjs'
serve(({ text }, ledger) => {
  if (text === 'plan') for (const name of ['note/a', 'crash', 'note/b']) ledger.schedule(name, { at: 0 })
  return ledger.state.get('notes', '')
}, { jobs: { crash: () => process.exit(3), note: ({ id }, { state }) => state.set('notes', state.get('notes', '') + id) } })`
  writeFileSync(join(project, 'bin/contract.mjs'), source)
  expect(await deploy()).toMatchObject({ code: 0 })
  const clients = await Promise.all([0, 1, 2].map(() => HotPocketClient.connect(cluster.node(0).userUrl)))
  onTestFinished(() => void Promise.all(clients.map((client) => client.close())))
  await clients[0]?.request('plan')
  const askAll = () => Promise.all(clients.map((client) => client.request('notes')))
  await waitUntil('the other jobs', async () => (await askAll()).includes('ab'))
  expect(await askAll()).toEqual(['ab', 'ab', 'ab'])
  await cluster.node(0).stop()
  expect(readFileSync(join(dir, 'state/hp-jobs/root'), 'utf8')).toContain('failed/crash\t600\n')
})

it('a job that crashes the program on an idle network holds up no other job for good', async () => {
  await cluster.node(0).start()
  await waitUntil('the node', async () => (await callCli(['status', dir])).stdout.includes('the job bad has failed'))
  const source = `import { serve } from './hp-contract.mjs'
serve((_, ledger) => {
  for (const name of ['bad', 'crash']) ledger.unschedule(name)
  for (const name of ['crash/idle', 'note']) ledger.schedule(name, { at: 0 })
}, { jobs: { crash: () => process.exit(3), note: (_, { state }) => state.set('idle', 'noted') } })`
  writeFileSync(join(project, 'bin/contract.mjs'), source)
  expect(await deploy()).toMatchObject({ code: 0 })
  const client = await HotPocketClient.connect(cluster.node(0).userUrl)
  await client.request('plan').finally(() => client.close())
  const hasNoted = async () => (await callCli(['query', dir, '--keys', '--prefix', 'idle'])).stdout.includes('noted')
  await waitUntil('the other job', hasNoted)
  await waitUntil('the warning', async () => /job crash\/idle has failed/.test((await callCli(['status', dir])).stdout))
  expect((await callCli(['status', dir])).stdout).toMatch(/next job +20\d\d-/)
  const jobs = JSON.parse((await callCli(['query', dir, '--jobs', '--json'])).stdout)
  expect(jobs).toMatchObject([
    { name: 'crash/idle', time: '1970-01-01T00:00:00Z', failure: expect.stringContaining('crashed') }
  ])
  await cluster.node(0).stop()
})

it('`dev --once` fails if onLedger throws an error', async () => {
  writeContract("onLedger() { throw new Error('no bell') }")
  const { code, stderr } = await runCli(['dev', project, '--once', '--nodes', '1'], undefined, 'a\n')
  expect([code, stderr]).toEqual([1, expect.stringMatching(/no bell.*onLedger has thrown an error/s)])
})

it('`check` fails if onLedger throws an error, and only notes a refusal', async () => {
  const check = () => callCli(['check', project, '--rounds', '1', '--input', 'a'])
  writeContract("onLedger() { throw new Error('no bell') }")
  expect(await check()).toMatchObject({ code: 1, stdout: expect.stringMatching(/has thrown an error.*no bell/s) })
  writeContract("async onLedger() { throw new (await import('./hp-contract.mjs')).Refusal('not today') }")
  expect(await check()).toMatchObject({ code: 0, stderr: expect.stringContaining('refusal (not today)') })
})
