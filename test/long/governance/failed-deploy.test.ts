import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import { adminRequest, type Deployment } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

const WAIT = ['--wait', '200']

const cluster = await Cluster.start({ contract: 'echo.sh', config: { reads: 'on', readtimeout: 60_000 } })
const first = cluster.node(0)
const quorum = [0, 1, 2].map((index) => cluster.node(index).dir)
const template = join(cluster.dir, 'template')
await callCli(['init', template, '--template', 'node'])

/** Writes a counter whose answers begin with its name. The request `crash` fails its whole ledger. */
function counter(name: string, migration = ''): string {
  const folder = join(cluster.dir, name)
  cpSync(template, folder, { recursive: true })
  const source = `import { serve } from './hp-contract.mjs'
serve(({ text }, { state }) => {
  if (text === 'crash') process.exit(7)
  if (text === 'add') state.set('total', state.get('total', 0) + 1)
  return '${name} ' + state.get('total', 0)
}, { migrations: [${migration && `async ({ state }) => { ${migration} }`}] })
`
  writeFileSync(join(folder, 'bin', 'contract.mjs'), source)
  return folder
}

const ON_OLD_DATA = "if (state.get('total', 0) > 0) { state.set('total', -1); throw new Error('old data') }"
const failing = counter('failing', ON_OLD_DATA)
const random = counter('random', "state.set('id', (await import('node:crypto')).randomUUID())")

async function call(index: number, path: string, body?: string): Promise<string> {
  const url = cluster.node(index).userUrl.replace('ws', 'http') + path
  const response = await fetch(url, body === undefined ? {} : { method: 'POST', body })
  return `${response.status} ${(await response.text()).trim()}`
}

const request = (index: number, text: string) => call(index, '/v1/request', text)
const read = (index: number) => call(index, '/v1/read?message=get')
const listDeployments = async () => (await adminRequest(first.dir, '/v1/programs')).deployments
const deploy = (...args: string[]) => callCli(['deploy', ...quorum, ...args])

/** Repeats each action until `work` has ended, and once more. Returns the results of both. */
async function during<T>(work: Promise<T>, ...actions: (() => Promise<string>)[]): Promise<[T, ...string[][]]> {
  let isOver = false
  const repeat = async (action: () => Promise<string>) => {
    const answers: string[] = []
    while (!isOver) answers.push(await action())
    return [...answers, await action()]
  }
  const ended = work.finally(() => {
    isOver = true
  })
  return await Promise.all([ended, ...actions.map(repeat)])
}

describe('a deploy', { timeout: 600_000 }, () => {
  let total = 1

  it('stays, although a user crashes every ledger around it', async () => {
    const passed = { code: 0, stdout: expect.stringMatching(/: in force\n$/) }
    expect(await deploy(counter('one'), ...WAIT)).toMatchObject(passed)
    const [{ code, stderr }, crashes] = await during(deploy(counter('two'), ...WAIT), () => request(3, 'crash'))
    expect(code, stderr).toBe(0)
    expect(crashes?.filter((answer) => answer.startsWith('200'))).toEqual([])
    expect(await request(3, 'add')).toBe('200 two 1')
    expect((await listDeployments()).map(({ trial }) => trial)).toEqual([undefined, 'passed', 'passed'])
  })

  it('is tried by a dry run on a copy of the live state', async () => {
    await cluster.waitUntilSettled()
    const dryRun = (...args: string[]) => callCli(['deploy', first.dir, ...args, '--dry-run'])
    expect(await dryRun(failing)).toMatchObject({ code: 1, stderr: expect.stringMatching(/old data.*program fails/s) })
    expect(await dryRun(random)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('a different result in each')
    })
    expect((await dryRun(failing, '--no-try')).code).toBe(0)
    // A snapshot that does not have the agreed root stands for one that changes while it is copied.
    const stray = join(contractPaths(first.dir).snapshot, 'snapshot', 'stray')
    writeFileSync(stray, '')
    const sound = counter('sound', "if (state.get('total') !== 1) throw new Error('no data'); state.set('total', 9)")
    const { trial } = await callJson<{ trial: unknown }>(['deploy', first.dir, sound, '--dry-run'])
    rmSync(stray)
    expect(trial).toMatchObject({ verdict: 'passed', stateRoot: (await adminRequest(first.dir, '/v1/state')).root })
    expect(await read(0)).toBe('200 two 1')
    expect((await adminRequest(first.dir, '/v1/config')).pending).toEqual([])
  })

  it('is fetched and tried by its hash on a node that has not approved it', async () => {
    const { hash } = await callJson<{ hash: string }>(['deploy', first.dir, failing, '--dry-run', '--no-try'])
    expect((await callCli(['deploy', first.dir, failing])).code).toBe(0)
    const { dir } = cluster.node(3)
    const tried = await callCli(['deploy', dir, hash, '--dry-run', '--unconfined'])
    expect(tried).toMatchObject({ code: 1, stderr: expect.stringMatching(/old data.*program fails/s) })
    expect(tried.stdout).toMatch(/changed bin\/contract.mjs.*\n- +return 'two '.*\n\+ +return 'failing '.*diff -ru/s)
    const { pending } = await adminRequest(dir, '/v1/config')
    expect(pending.flatMap(({ supporters }) => supporters)).not.toContain(cluster.node(3).publicKey)
  })

  it('is undone if its migration fails, while every request runs once and every read is answered', async () => {
    const actions = [() => request(0, 'add'), () => request(3, 'add'), () => read(3)]
    const [ended, own = [], others = [], reads = []] = await during(deploy(failing, ...WAIT), ...actions)
    const { code, stdout, stderr } = ended
    expect(stdout).not.toMatch(/: in force$/m)
    expect([code, stderr]).toEqual([1, expect.stringMatching(/old data.*was undone, because it failed for ledger/s)])
    const added = [...own, ...others]
    expect(added.sort()).toEqual(added.map((_, index) => `200 two ${total + 1 + index}`).sort())
    total += added.length
    expect(reads.filter((answer) => !/^200 two \d+$/.test(answer))).toEqual([])
    await cluster.waitUntilSettled()
    expect((await callCli(['status', cluster.node(3).dir])).stdout).toMatch(/last deploy .*was undone.*old data/s)
    expect((await callCli(['deploy', first.dir, '--list'])).stdout).toMatch(/\(undone: .* failed\)\n.*\(in force\)\n$/)
    expect(await listDeployments()).toHaveLength(5)
  })

  it('is undone if its first execution is void, also for a node that is away', async () => {
    await cluster.node(3).kill()
    const { code, stderr } = await deploy(random, ...WAIT)
    expect([code, stderr]).toEqual([1, expect.stringContaining('undone, because the validators did not agree')])
    await cluster.node(3).start()
    await cluster.waitUntilReady()
    expect(await request(3, 'add')).toBe(`200 two ${++total}`)
    expect((await cluster.node(3).status())?.undoneDeploy).toMatchObject({ result: 'void' })
  })

  it('is undone although all nodes die in its trial, and have lost their copies of the old program', async () => {
    const { hash } = (await listDeployments()).at(-1) as Deployment
    for (const { dir } of cluster.nodes) rmSync(join(contractPaths(dir).programs, hash), { recursive: true })
    const slow = counter('slow', `await new Promise((resolve) => setTimeout(resolve, 1500)); ${ON_OLD_DATA}`)
    expect((await deploy(slow)).code).toBe(0)
    await cluster.waitUntil('the trial', async () => (await listDeployments()).length > 7)
    await Promise.all(cluster.nodes.map((node) => node.kill()))
    await cluster.startAll()
    // This node has not approved the deploy, and refuses its users until it has fetched the old program.
    await cluster.waitUntil('the old program', async () => (await read(3)).startsWith('200'))
    expect(await request(3, 'add')).toBe(`200 two ${++total}`)
    await cluster.waitUntilSettled()
    expect((await listDeployments()).slice(7).map(({ trial }) => trial)).toEqual(['failed', undefined])
    for (const { pendingChanges } of await cluster.statuses()) expect(pendingChanges).toEqual([])
  })

  it('is undone if a web server behind the adapter cannot start', async () => {
    const project = writeTree(join(cluster.dir, 'server'), {
      'contract.json': JSON.stringify({ binary: 'node', binargs: 'bin/server.mjs', adapter: 'http' }),
      'bin/server.mjs': "throw new Error('the schema is too old')"
    })
    const { code, stderr } = await deploy(project, ...WAIT)
    expect([code, stderr]).toEqual([1, expect.stringMatching(/the schema is too old.*was undone/s)])
  })

  it('that was undone needs no going back, is never the previous program, and leaves receipts, replay and the chain sound', async () => {
    const receipt = join(cluster.dir, 'receipt.json')
    const { fullNetworkId } = await adminRequest(first.dir, '/v1/status')
    expect((await callCli(['client', first.userUrl, '--request', 'add', '--receipt', receipt])).code).toBe(0)
    expect((await callCli(['verify', receipt, '--network', String(fullNetworkId)])).code).toBe(0)
    const before = await listDeployments()
    expect(await deploy('previous', ...WAIT)).toMatchObject({ code: 0, stderr: expect.stringContaining('was undone') })
    expect(await listDeployments()).toEqual(before)
    for (const named of [(before[1] as Deployment).hash, 'previous', 'previous'])
      expect((await deploy(named, ...WAIT)).code).toBe(0)
    expect(await read(0)).toBe(`200 one ${total + 1}`)
    const { seq } = (await listDeployments())[3] as Deployment
    const replay = await callCli(['replay', first.dir, '--to', String(seq + 1)])
    expect([replay.code, replay.stdout]).toEqual([0, expect.stringContaining('failed, as agreed')])
    await cluster.stopAll()
    expect(readFileSync(join(first.dir, 'bin', 'contract.mjs'), 'utf8')).toContain("'one '")
    await checkOneChain(cluster.nodes, { isStateSettled: false })
  })
})
