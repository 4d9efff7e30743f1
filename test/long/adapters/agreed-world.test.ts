import { cpSync, existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { ReplayReport } from '../../../src/cli/debug/replay/replay.ts'
import { listDescendants } from '../../../src/contract/process/process-tree.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { skipFor } from '../../helpers/needs.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'
import { writeTree } from '../../helpers/trees.ts'
import { waitUntil } from '../../helpers/wait.ts'

const SERVER = resolve('test/fixtures/world/server.cjs')

async function makeProject(): Promise<string> {
  const json = { adapter: 'http', adapteroptions: { timeout: 60 }, binary: 'node', binargs: ['bin/server.cjs'] }
  const project = writeTree(await makeTempDir(), { 'contract.json': JSON.stringify(json) })
  cpSync(SERVER, join(project, 'bin/server.cjs'))
  return project
}

describe('a server that uses the clock and random bytes', { ...skipFor(findTracingLack()), timeout: 600_000 }, () => {
  it('agrees again at once after one node has restarted, or has lost its server', async () => {
    const binsettings = ['adapter=http', 'resident=true']
    const cluster = await Cluster.start({ contract: await makeProject(), config: { binsettings } })
    const factsOf = (dir: string) =>
      existsSync(join(dir, 'state/facts')) ? readFileSync(join(dir, 'state/facts'), 'utf8') : ''
    const ids = new Set<string>()
    let lastSeq = ''
    const post = async (count: number) => {
      for (let index = 0; index < count; index++) {
        const response = await fetch(`${cluster.node(0).userUrl.replace('ws', 'http')}/`, { method: 'POST' })
        const { id } = (await response.json()) as { id: string }
        expect([response.status, ids.has(id)]).toEqual([200, false])
        ids.add(id)
        lastSeq = response.headers.get('hp-ledger') ?? ''
        await waitUntil('the write at all nodes', () => cluster.nodes.every(({ dir }) => factsOf(dir).includes(id)))
      }
    }
    const node = cluster.node(3)
    const differences = () =>
      readFileSync(join(node.dir, 'log/node.log'), 'utf8').split('is not the agreed one').length - 1
    await post(1)
    const folder = await makeTempDir()
    cpSync(join(cluster.node(0).dir, 'state'), folder, { recursive: true })
    await post(1)
    const second = ['--seq', lastSeq, '--state', folder]
    expect(differences()).toBe(0)

    await node.kill()
    await node.start()
    await cluster.waitUntilReady()
    await post(6)
    const afterRestart = differences()
    // Without a coordinated restart, it would differ in every ledger. The next request may outrun its first copy.
    expect(afterRestart).toBeLessThanOrEqual(2)

    const isServer = (pid: number) =>
      /^[^\0]*node\0[^\0]*server\.cjs/.test(readFileSync(`/proc/${pid}/cmdline`, 'latin1'))
    for (const pid of listDescendants(node.pid, 100).filter(isServer)) process.kill(pid, 'SIGKILL')
    await post(6)
    expect(differences() - afterRestart).toBeLessThanOrEqual(2)
    for (const { dir } of cluster.nodes) expect(factsOf(dir).split('\n')).toHaveLength(15)

    // A replay starts the server where the nodes did, also if it is asked to begin later.
    const replay = async (...flags: string[]) =>
      JSON.parse((await callCli(['replay', cluster.node(0).dir, '--json', ...flags])).stdout) as ReplayReport
    const whole = await replay()
    expect(whole).toMatchObject({ ok: true, findings: [] })
    expect(whole.counts.same).toBeGreaterThanOrEqual(13)
    expect(await replay(...second)).toMatchObject({ ok: true, counts: { same: 1 } })
  })

  it('passes the check, which still finds what it remembers', async () => {
    const project = await makeProject()
    const check = async (...inputs: string[]) =>
      await callCli(['check', project, '--rounds', '1', ...inputs.flatMap((input) => ['--input', input])])
    expect(await check('POST /')).toMatchObject({ code: 0 })
    expect((await check('POST /', 'POST /served')).stdout).toContain('a node restarts the server at any time')
  })
})
