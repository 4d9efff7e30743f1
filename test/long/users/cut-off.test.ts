import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { prepareAdapted } from '../../helpers/adapted.js'
import { Cluster } from '../../helpers/cluster.js'
import { startCounters } from '../../helpers/counter-cluster.js'
import { NEEDS_PYTHON, needs, skipFor } from '../../helpers/needs.js'
import type { NodeProcess } from '../../helpers/node-process.js'
import { buildRelease, hasCommit, OLD_RELEASES } from '../../helpers/old-release.js'
import { findTracingLack } from '../../helpers/tracing-lack.js'

const RELEASES = OLD_RELEASES.filter(({ name }) => ['release 0.6', 'release 0.7'].includes(name))
const NEEDS_HISTORY = needs(
  'git history',
  RELEASES.every(({ commit }) => hasCommit(commit))
)
const get = (node: NodeProcess, path: string) => fetch(node.userUrl.replace('ws', 'http') + path)

it('an idle network is not cut off, a silent loss is, and old clients notice nothing', {
  ...NEEDS_HISTORY,
  timeout: 900_000
}, async () => {
  const programs: string[] = []
  const beforeStart = (cluster: Cluster) => {
    programs.push(...RELEASES.map(({ commit }) => buildRelease(commit, join(cluster.dir, commit))))
  }
  const cluster = await startCounters({ nodes: 4, observers: 1, beforeStart })
  const [node, observer] = [cluster.node(0), cluster.node(4)]
  expect(await (await cluster.connect(0)).client.request('add')).toBe(1)
  await cluster.waitUntilSettled()
  const markAt = async (each: NodeProcess) => (await get(each, '/v1/info')).headers.get('HP-Cut-Off')
  const seq = await cluster.newestSeq()
  const marks = new Set<string | null>()
  await cluster.waitUntil(
    'an idle round',
    async () => {
      marks.add(await markAt(node)).add(await markAt(observer))
      await new Promise((resolve) => setTimeout(resolve, 500))
      return ((await node.status())?.seq ?? 0) > seq
    },
    180_000
  )
  expect([...marks]).toEqual([null])

  const frozen = [cluster.node(2).pid, cluster.node(3).pid]
  const signal = (name: string) => {
    for (const pid of frozen) process.kill(pid, name)
  }
  onTestFinished(() => signal('SIGCONT'))
  signal('SIGSTOP')
  await cluster.waitUntil('the marks', async () => (await markAt(node)) && (await markAt(observer)), 180_000)
  for (const program of programs) {
    const result = await promisify(execFile)(process.execPath, [program, 'client', node.userUrl, '--read', 'get'])
    expect(result).toEqual({ stdout: '1\n', stderr: '' })
  }
  signal('SIGCONT')
  await cluster.waitUntil('no marks', async () => !(await markAt(node)) && !(await markAt(observer)), 180_000)
})

const APP = `
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.send_header("Cache-Control", "max-age=60"); self.send_header("HP-Cut-Off", "own")
        self.end_headers(); self.wfile.write(b"x" * int(self.path[1:]))
http.server.HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()`

it(
  "an adapted server's pages and downloads are marked",
  NEEDS_PYTHON.skip ? NEEDS_PYTHON : skipFor(findTracingLack()),
  async () => {
    const json = { adapter: 'http', binary: 'python3', binargs: ['bin/app.py'] }
    const { project } = await prepareAdapted(json, { 'bin/app.py': APP })
    const config = { binsettings: ['adapter=http', 'resident=true'], exectimeout: 300_000, readtimeout: 60_000 }
    const cluster = await Cluster.start({ contract: project, nodes: 1, observers: 1, config })
    const observer = cluster.node(1)
    const visit = async (bytes: number) => {
      const response = await get(observer, `/${bytes}`)
      expect([response.status, (await response.text()).length]).toEqual([200, bytes])
      return ['HP-Cut-Off', 'Cache-Control'].map((name) => response.headers.get(name))
    }
    await cluster.waitUntilSettled()
    expect(await visit(1)).toEqual([null, 'max-age=60'])
    await cluster.node(0).stop()
    await observer.waitFor('the mark', ({ cutOff }) => cutOff !== undefined)
    for (const bytes of [1, 20_000_000])
      expect(await visit(bytes)).toEqual([expect.stringMatching(/^\d+$/), 'no-store'])
  }
)
