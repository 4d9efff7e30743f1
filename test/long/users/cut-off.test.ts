import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { HotPocketClient, type HotPocketClientError } from '../../../src/client/node.ts'
import { prepareAdapted } from '../../helpers/adapted.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { startCounters } from '../../helpers/counter-cluster.ts'
import { NEEDS_PYTHON, needs, skipFor } from '../../helpers/needs.ts'
import { MAIN, type NodeProcess } from '../../helpers/node-process.ts'
import { buildRelease, hasCommit, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { findTracingLack } from '../../helpers/tracing-lack.ts'

const get = (node: NodeProcess, path: string, headers = {}) =>
  fetch(node.userUrl.replace('ws', 'http') + path, { headers })

/** Reads at one node all the time, over HTTP and with a client that has no other node. It notes each refusal. */
async function startReaders(node: NodeProcess, refusals: string[]) {
  const client = await HotPocketClient.connect(node.userUrl, { maxDelayMs: 500 })
  const answers = [0, 0]
  let isOver = false
  onTestFinished(() => {
    isOver = true
    return client.close()
  })
  const byHttp = async (): Promise<void> => {
    const response = await get(node, '/v1/read?message=get')
    if (!response.ok) refusals.push(await response.text())
    else await response.text()
  }
  const byClient = () =>
    client.read('get').catch((error: HotPocketClientError) => {
      if (error.code === 'busy') refusals.push(error.message)
      throw error
    })
  for (const [index, read] of [byHttp, byClient].entries()) {
    void (async () => {
      // A node that is down cannot be reached.
      for (; !isOver; await delay(700))
        await read().then(
          () => (answers[index] = Number(answers[index]) + 1),
          () => {}
        )
    })()
  }
  return async function awaitAnswers(): Promise<void> {
    const before = [...answers]
    await expect
      .poll(() => answers.every((count, at) => count > Number(before[at]) + 1), { timeout: 120_000 })
      .toBe(true)
  }
}

it('refuses no read in a rolling upgrade, when idle or busy, or with one validator down, but without a quorum', {
  ...needs('git history', hasCommit(PREVIOUS_RELEASE.commit)),
  timeout: 1_200_000
}, async () => {
  let old = ''
  const beforeStart = (cluster: Cluster) => {
    old = buildRelease(PREVIOUS_RELEASE.commit, join(cluster.dir, 'release'))
    for (const node of cluster.nodes) node.main = old
  }
  const config = { wireversion: undefined, roundtime: 45_000, binsettings: ['resident=true', 'budget=60000'] }
  const cluster = await startCounters({ nodes: 4, observers: 1, config, beforeStart })
  const [node, observer] = [cluster.node(0), cluster.node(4)]
  const writer = await HotPocketClient.connect(cluster.nodes.map(({ userUrl }) => userUrl))
  onTestFinished(() => writer.close())
  await writer.request('add')
  await cluster.waitUntilSettled()
  const refusals: string[] = []
  const readers = await Promise.all(cluster.nodes.map((each) => startReaders(each, refusals)))
  const expectAnswers = async (phase: string, down = -1): Promise<void> => {
    await Promise.all(readers.map((awaitAnswers, index) => index === down || awaitAnswers()))
    // A node that stops, or that a slow machine keeps from opening its state, refuses for reasons of its own.
    expect(
      refusals.filter((reason) => reason.includes('cut off')),
      phase
    ).toEqual([])
  }

  for (const index of [4, 0, 1, 2, 3]) {
    const each = cluster.node(index)
    await each.stop()
    await writer.request('add')
    each.main = MAIN
    await each.start()
    await each.waitFor('its return', ({ sync, quorum }) => sync === 'synced' && quorum.present === 4, 180_000)
    await expectAnswers(`the upgrade of node ${index}`)
  }

  const isIdleRound = async () => {
    const seq = await cluster.newestSeq()
    const startMs = performance.now()
    await node.waitFor('the next ledger', (status) => status.seq > seq, 180_000)
    return performance.now() - startMs > 40_000
  }
  await cluster.waitUntil('an idle round', isIdleRound, 400_000)
  await expectAnswers('idle')

  const write = () => Promise.all(Array.from({ length: 20 }, () => writer.request('add')))
  for (const endMs = performance.now() + 15_000; performance.now() < endMs;) await write()
  await expectAnswers('busy')

  await cluster.node(3).kill()
  await cluster.waitUntil('an idle round of three', isIdleRound, 400_000)
  const total = Math.max(...((await write()) as number[]))
  await expectAnswers('one validator down', 3)

  // The connections of a frozen validator stay open, so this loss is silent.
  const { pid } = cluster.node(2)
  process.kill(pid, 'SIGSTOP')
  onTestFinished(() => void process.kill(pid, 'SIGCONT'))
  const isRefused = async (each: NodeProcess) => (await get(each, '/v1/read?message=get')).status === 503
  await cluster.waitUntil('refusals', async () => (await isRefused(node)) && (await isRefused(observer)), 180_000)
  const readAsOld = () => promisify(execFile)(process.execPath, [old, 'client', node.userUrl, '--read', 'get'])
  await expect(readAsOld()).rejects.toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('cut off') })
  process.kill(pid, 'SIGCONT')
  await cluster.waitUntil('answers', async () => !(await isRefused(node)) && !(await isRefused(observer)), 180_000)
  expect(await writer.read('get')).toBe(total)
})

const APP = `
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.send_header("Cache-Control", "max-age=60"); self.send_header("HP-Cut-Off", "own")
        self.end_headers(); self.wfile.write(b"x" * int(self.path[1:]))
http.server.HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()`

it(
  "an adapted server's pages and downloads are refused, or marked if the caller accepts stale data",
  NEEDS_PYTHON.skip ? NEEDS_PYTHON : skipFor(findTracingLack()),
  async () => {
    const json = { adapter: 'http', binary: 'python3', binargs: ['bin/app.py'] }
    const { project } = await prepareAdapted(json, { 'bin/app.py': APP })
    const config = { binsettings: ['adapter=http', 'resident=true'], exectimeout: 300_000, readtimeout: 60_000 }
    const cluster = await Cluster.start({ contract: project, nodes: 1, observers: 1, config })
    const observer = cluster.node(1)
    const visit = async (bytes: number) => {
      const response = await get(observer, `/${bytes}`, { 'HP-Accept-Stale': 'true' })
      expect([response.status, (await response.text()).length]).toEqual([200, bytes])
      return ['HP-Cut-Off', 'Cache-Control'].map((name) => response.headers.get(name))
    }
    await cluster.waitUntilSettled()
    expect(await visit(1)).toEqual([null, 'max-age=60'])
    await cluster.node(0).stop()
    await observer.waitFor('the mark', ({ cutOff }) => cutOff !== undefined)
    const refused = await get(observer, '/1')
    expect([refused.status, await refused.text()]).toEqual([503, expect.stringContaining('cut off')])
    for (const bytes of [1, 20_000_000])
      expect(await visit(bytes)).toEqual([expect.stringMatching(/^\d+$/), 'no-store'])
  }
)
