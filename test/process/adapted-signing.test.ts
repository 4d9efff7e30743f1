/** A program trusts the user that it is told of, so no node may be able to forge one. */
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { prepareProgram } from '../../src/cli/project/prepare.ts'
import { loadConfig } from '../../src/config/index.ts'
import { callJson } from '../helpers/call-cli.ts'
import { runCli } from '../helpers/cli.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { fetchPatiently } from '../helpers/fetch-patiently.ts'
import { onFreePorts } from '../helpers/node-dir.ts'
import { findSandboxKeys } from '../helpers/sandbox-lack.ts'
import { writeTree } from '../helpers/trees.ts'

const ADAPTED = { adapter: 'stdio', binary: '/bin/sh', binargs: ['bin/run'] }
const PLAIN = { adapter: undefined }
const BARE_PROGRAM = 'examples/counter/bin/counter.sh'
const ONE_TIME_USERS = 'onetimeusers=true'

const projectOf = async (json: object) =>
  writeTree(await makeTempDir(), { 'contract.json': JSON.stringify({ ...ADAPTED, ...json }), 'bin/run': 'cat\n' })

async function create(binary: string, ...flags: string[]) {
  const dir = join(await makeTempDir(), 'node')
  await callJson(['new', dir, '--binary', binary, ...flags])
  const { consensus, contract } = await loadConfig(dir, { checkFiles: false })
  return { dir, facts: [consensus.signedOnly === true, contract.settings?.includes(ONE_TIME_USERS) === true] }
}

it.each<[object, string[], boolean, boolean]>([
  [{}, [], true, true],
  [{ onetimeusers: false }, [], true, false],
  [{ unsignedinputs: 'off' }, [], true, false],
  [{ unsignedinputs: 'on' }, [], false, false],
  [{}, ['--unsignedinputs', 'off'], true, false],
  [{}, ['--unsignedinputs', 'on'], false, false],
  [PLAIN, [], true, true],
  [{ ...PLAIN, unsignedinputs: 'off' }, [], true, false],
  [{ ...PLAIN, unsignedinputs: 'on' }, [], false, false],
  [PLAIN, ['--unsignedinputs', 'on'], false, false]
])('`new` with %j and %j: signed only %s, one-time users %s', async (json, flags, ...facts) => {
  expect((await create(await projectOf(json), ...flags)).facts).toEqual(facts)
})

it('needs no project for that', async () => {
  expect((await create('cat', '--adapter', 'stdio')).facts).toEqual([true, true])
  for (const binary of ['/bin/cat', BARE_PROGRAM, 'bin/later']) {
    expect((await create(binary)).facts).toEqual([true, true])
    expect((await create(binary, '--unsignedinputs', 'on')).facts).toEqual([false, false])
  }
})

it.each([true, false])('a deploy keeps one-time users as they are: %s', async (hasThem) => {
  const replaces = { binary: 'node', args: [], settings: hasThem ? [ONE_TIME_USERS] : [] }
  const options = { workDir: await makeTempDir(), replaces, target: { network: null, recoveries: [] } }
  for (const named of [await projectOf({}), await projectOf(PLAIN), BARE_PROGRAM]) {
    const { settings = [] } = (await prepareProgram(named, options)).manifest
    expect(settings.includes(ONE_TIME_USERS), named).toBe(hasThem)
  }
})

it.each(['examples/counter', BARE_PROGRAM])('%s has no library, and serves curl and the client', async (program) => {
  const { dir } = await create(program)
  const node = await onFreePorts(dir, { upnp: 'off', ...(await findSandboxKeys()) })
  onTestFinished(async () => void (await node.kill()))
  await node.start()
  await node.waitFor('its start', ({ sync }) => sync === 'synced')
  const url = `${node.userUrl.replace('ws', 'http')}/v1`
  expect(await (await fetchPatiently(`${url}/info`)).json()).toMatchObject({ signedOnly: true })
  expect(await (await fetchPatiently(`${url}/request`, { method: 'POST', body: 'add 5' })).text()).toContain('5')
  expect((await runCli(['client', node.userUrl, '--send', 'add 2'])).stdout).toContain('7')
})

it('such a network serves curl and the client, also after a deploy', async () => {
  const { dir } = await create(await projectOf({}))
  const node = await onFreePorts(dir, { upnp: 'off', ...(await findSandboxKeys()) })
  onTestFinished(async () => void (await node.kill()))
  await node.start()
  await node.waitFor('its start', ({ sync }) => sync === 'synced')
  const url = `${node.userUrl.replace('ws', 'http')}/v1`
  const post = async (body: string) =>
    (await (await fetchPatiently(`${url}/request`, { method: 'POST', body })).text()).trim()
  expect(await (await fetchPatiently(`${url}/info`)).json()).toMatchObject({ signedOnly: true })
  expect(await post('one')).toBe('one')
  expect((await runCli(['client', node.userUrl, '--send', 'two'])).stdout.trim()).toBe('two')
  const next = writeTree(await projectOf({}), { 'bin/run': 'tr a-z A-Z\n' })
  expect(await runCli(['deploy', dir, next])).toMatchObject({ code: 0 })
  expect(await post('three')).toBe('THREE')
})
