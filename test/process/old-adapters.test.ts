/** A web server that the previous release has put under its adapter, on real nodes of that release and then of this one. */

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { WIRE, wireOf } from '../../src/base/model/wire.ts'
import type { ReplayReport } from '../../src/cli/debug/replay/replay.ts'
import { adminRequest } from '../../src/operator/admin-api/index.ts'
import { callCli } from '../helpers/call-cli.ts'
import { onCleanup } from '../helpers/cleanup.ts'
import { runCli } from '../helpers/cli.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { fetchPatiently } from '../helpers/fetch-patiently.ts'
import { skipFor } from '../helpers/needs.ts'
import { buildPreviousAhead, buildRelease, hasCommit, PREVIOUS_RELEASE } from '../helpers/old-release.ts'
import { type RunningNetwork, startDevnet } from '../helpers/release.ts'
import { findTracingLack } from '../helpers/tracing-lack.ts'
import { writeTree } from '../helpers/trees.ts'
import { waitUntil } from '../helpers/wait.ts'

buildPreviousAhead(await makeTempDir())

const POLL = { timeout: 120_000, interval: 200 }
const PROJECT = {
  'contract.json': JSON.stringify({
    adapter: 'http',
    binary: 'node',
    binargs: ['bin/app.js'],
    adapteroptions: { timeout: 19 }
  }),
  // Each line begins with the size of the adapter in force. The paths /world and /timers store what the revisions of the
  // agreed world answer differently, and the machine would too. The line of /later is saved only at the server's end.
  'bin/app.js': `
const fs = require('fs')
let [ticks, unsaved] = [0, '']
setInterval(() => ticks++, 100)
process.on('SIGTERM', () => {
  if (unsaved) fs.appendFileSync('notes', unsaved)
  process.exit()
})
require('http').createServer(async ({ method, url, socket }, response) => {
  if (method === 'GET') return response.end(fs.readFileSync('notes'))
  const words = [fs.statSync('../bin/hp-adapter.mjs').size]
  if (url === '/world') {
    const { ino, mode, mtimeMs } = fs.statSync('notes')
    words.push(Date.now(), require('crypto').randomUUID(), process.pid, ino, mode, mtimeMs)
  }
  if (url === '/timers') {
    await new Promise((resolve) => setTimeout(resolve, 20))
    words.push(Date.now(), ticks, socket.remotePort)
  }
  const line = words.join(' ') + '\\n'
  if (url === '/later') unsaved = line
  else fs.appendFileSync('notes', line)
  response.end(line)
}).listen(3000)`
}

const addressOf = (userUrl: string | undefined, path: string) => new URL(path, userUrl?.replace(/^ws/, 'http'))

it(
  'an adapted server of the previous release goes on before and after a new deploy, and its ledgers replay',
  skipFor(findTracingLack()),
  async ({ skip }) => {
    const { commit } = PREVIOUS_RELEASE
    skip(!hasCommit(commit), `this clone lacks commit ${commit}: \`git fetch --unshallow\` brings it`)
    const base = await makeTempDir()
    const [dir, project] = [join(base, 'network'), writeTree(join(base, 'project'), PROJECT)]
    const nodes = [join(dir, 'node1'), join(dir, 'node2')] as const
    let notes = ''
    /** Returns the adapters that have served. A request is void if it meets a node that has yet to join a restart. */
    const post = async ({ userUrls }: RunningNetwork, ...paths: string[]): Promise<Set<number>> => {
      const adapters = new Set<number>()
      for (let [path] = paths; path !== undefined; [path] = paths) {
        const response = await fetchPatiently(addressOf(userUrls[0], path), { method: 'POST' })
        const text = await response.text()
        if (!response.ok && text.includes('"void"')) continue
        expect([response.status, text]).toEqual([200, expect.stringMatching(/^\d/)])
        adapters.add(Number.parseInt(text, 10))
        notes += text
        if (paths.shift() === '/later') continue
        await expect.poll(async () => (await fetchPatiently(addressOf(userUrls[1], '/'))).text(), POLL).toBe(notes)
      }
      return adapters
    }
    const paths = ['/world', '/timers']

    const old = buildRelease(commit, join(base, 'release'))
    const first = await startDevnet(['--dir', dir, '--contract', project, '--nodes', '2'], onCleanup, old)
    const oldAdapter = await post(first, '/', ...paths)
    await first.stop()

    const network = await startDevnet(['--dir', dir], onCleanup)
    expect(await post(network, ...paths)).toEqual(oldAdapter)
    const isNewest = async () => wireOf((await adminRequest(nodes[0], '/v1/config')).agreed) === WIRE.newest
    await waitUntil('the newest wire version', isNewest)
    expect(await post(network, ...paths, '/later')).toEqual(oldAdapter)
    const stopped = { code: 1, stderr: expect.stringMatching(/"shutdown": true.*"keepreader".*"hashkeys": false/s) }
    expect(await callCli(['deploy', ...nodes, project])).toMatchObject(stopped)
    expect(await callCli(['deploy', ...nodes, project, '--accept-defaults', '--wait', '200'])).toMatchObject({
      code: 0
    })
    const newAdapter = await post(network, ...paths, ...paths)
    expect(new Set([...oldAdapter, ...newAdapter]).size).toBe(2)
    await network.stop()

    const report = JSON.parse((await runCli(['replay', nodes[1], '--from', '1', '--json'])).stdout) as ReplayReport
    expect(report).toMatchObject({ ok: true, findings: [] })
    expect(report.counts.same).toBeGreaterThanOrEqual(6)
  }
)
