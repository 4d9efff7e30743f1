/** A web server that an older release has put under its adapter, on real nodes of that release and then of this one. */

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { adminRequest } from '../../src/admin/index.js'
import type { ReplayReport } from '../../src/debug/replay/replay.js'
import { WIRE, wireOf } from '../../src/model/wire.js'
import { callCli } from '../helpers/call-cli.js'
import { runCli } from '../helpers/cli.js'
import { makeTempDir, onCleanup } from '../helpers/cluster.js'
import { IS_LONG } from '../helpers/long.js'
import { skipFor } from '../helpers/needs.js'
import { buildRelease, hasCommit, OLD_RELEASES, PREVIOUS_RELEASE } from '../helpers/old-release.js'
import { type RunningNetwork, startDevnet } from '../helpers/release.js'
import { findTracingLack } from '../helpers/tracing-lack.js'
import { writeTree } from '../helpers/trees.js'
import { waitUntil } from '../helpers/wait.js'

const POLL = { timeout: 120_000, interval: 200 }
const PROJECT = {
  'contract.json': JSON.stringify({
    adapter: 'http',
    binary: 'node',
    binargs: ['bin/app.js'],
    adapteroptions: { timeout: 19 }
  }),
  // The path /world stores what the two editions of the agreed world answer differently, and the machine would too.
  'bin/app.js': `
const fs = require('fs')
require('http').createServer(({ method, url, headers }, response) => {
  if (method === 'GET') return response.end(fs.readFileSync('notes'))
  let line = headers['x-real-ip'] ? 'new' : 'old'
  if (url === '/world') {
    const { ino, mode, mtimeMs } = fs.statSync('notes')
    line += ['', Date.now(), require('crypto').randomUUID(), process.pid, ino, mode, mtimeMs].join(' ')
  }
  fs.appendFileSync('notes', line + '\\n')
  response.end(line + '\\n')
}).listen(3000)`
}

const addressOf = (userUrl: string | undefined, path: string) => new URL(path, userUrl?.replace(/^ws/, 'http'))

it.for(IS_LONG ? OLD_RELEASES.filter(({ wire }) => wire >= 6) : [PREVIOUS_RELEASE])(
  'an adapted server of $name goes on before and after a new deploy, and its ledgers replay',
  skipFor(findTracingLack()),
  async ({ wire, commit }, { skip }) => {
    skip(!hasCommit(commit), `this clone lacks commit ${commit}: \`git fetch --unshallow\` brings it`)
    const base = await makeTempDir()
    const [dir, project] = [join(base, 'network'), writeTree(join(base, 'project'), PROJECT)]
    const nodes = [join(dir, 'node1'), join(dir, 'node2')] as const
    let notes = ''
    /** A request is void if it meets a node that has not yet joined a coordinated restart. */
    const post = async ({ userUrls }: RunningNetwork, path: string, adapter: 'old' | 'new'): Promise<void> => {
      for (;;) {
        const response = await fetch(addressOf(userUrls[0], path), { method: 'POST' })
        const text = await response.text()
        if (!response.ok && text.includes('"void"')) continue
        expect(text).toMatch(new RegExp(`^${adapter}\\b`))
        notes += text
        return await expect.poll(async () => (await fetch(addressOf(userUrls[1], '/'))).text(), POLL).toBe(notes)
      }
    }
    // Release 0.3 had no agreed world.
    const oldPath = wire === 6 ? '/' : '/world'

    // The adapter passes a stand-in for the user's address since release 0.5.
    const before = wire < 8 ? 'old' : 'new'

    const old = buildRelease(commit, join(base, 'release'))
    const first = await startDevnet(['--dir', dir, '--contract', project, '--nodes', '2'], onCleanup, old)
    for (const path of ['/', oldPath]) await post(first, path, before)
    await first.stop()

    const network = await startDevnet(['--dir', dir], onCleanup)
    await post(network, oldPath, before)
    const isNewest = async () => wireOf((await adminRequest(nodes[0], '/v1/config')).agreed) === WIRE.newest
    await waitUntil('the newest wire version', isNewest)
    await post(network, oldPath, before)
    expect(await callCli(['deploy', ...nodes, project, '--wait', '200'])).toMatchObject({ code: 0 })
    for (const path of ['/world', '/world', '/']) await post(network, path, 'new')
    await network.stop()

    const report = JSON.parse((await runCli(['replay', nodes[1], '--from', '1', '--json'])).stdout) as ReplayReport
    expect(report).toMatchObject({ ok: true, findings: [] })
    expect(report.counts.same).toBeGreaterThanOrEqual(6)
  }
)
