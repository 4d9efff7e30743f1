import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { ReplayReport } from '../../../src/cli/debug/replay/replay.ts'
import { prepareAdapted } from '../../helpers/adapted.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'

/**
 * Stores its count of requests, which begins again at each start. A path that begins with /held waits for a file, and
 * /held-quietly stores no count. /outside answers with a file that is not part of the state.
 */
const serverOf = (dir: string) => `
const fs = require('fs')
let count = 0
require('http').createServer(async ({ url }, response) => {
  const isHeld = url.startsWith('/held')
  if (isHeld) fs.writeFileSync('${dir}/arrived', '')
  while (isHeld && !fs.existsSync('${dir}/go')) await new Promise((resolve) => setTimeout(resolve, 20))
  count += 1
  fs.appendFileSync('counts', url === '/held-quietly' ? '-' : String(count))
  response.end(url === '/outside' ? fs.readFileSync('${dir}/outside') : '')
}).listen(3000)`

/** Kills the only validator within the request `held`. The request `next` is the first after that one. */
async function restartWithin(held: string, next?: string) {
  const dir = await makeTempDir()
  writeFileSync(join(dir, 'outside'), 'then')
  const json = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], adapteroptions: { shutdown: false } }
  const { contract } = await prepareAdapted(json, { 'bin/app.js': serverOf(dir) })
  const { binary, binargs, keys } = contract
  const config = { ...keys, binary, binargs, sandbox: 'off', exectimeout: 300_000 }
  const cluster = await Cluster.create({ nodes: 1, contract: 'counter', config })
  const node = cluster.node(0)
  await contract.install(node.dir)
  await cluster.startAll()
  const call = (path: string) => fetch(new URL(path, node.userUrl.replace('ws', 'http')), { method: 'POST' })
  for (const _ of [1, 2, 3]) expect((await call('/')).status).toBe(200)
  await cluster.waitUntilSettled()

  const lost = call(held).catch(() => null)
  await cluster.waitUntil('the request', () => existsSync(join(dir, 'arrived')))
  await node.kill()
  await lost
  rmSync(join(dir, 'arrived'))
  await node.start()
  await cluster.waitUntil('its second run', () => existsSync(join(dir, 'arrived')))
  const queued = next === undefined ? undefined : call(next)
  if (queued) await node.waitFor('the next request', ({ pendingInputs }) => pendingInputs > 0)
  writeFileSync(join(dir, 'go'), '')
  if (queued) expect((await queued).status).toBe(200)
  await cluster.waitUntilReady()
  for (const _ of [1, 2, 3]) {
    await cluster.waitUntilSettled()
    expect((await call('/')).status).toBe(200)
  }
  await cluster.waitUntilSettled()
  const counts = readFileSync(join(node.dir, 'state/counts'), 'utf8')
  await cluster.stopAll()
  const replay = async (...words: string[]): Promise<ReplayReport> =>
    JSON.parse((await runCli(['replay', node.dir, ...words, '--json'])).stdout)
  return { dir, counts, replay }
}

it('replay confirms a request that ran between a restart of all validators and the coordinated restart', async () => {
  const { counts, replay } = await restartWithin('/held')
  expect(counts).toMatch(/^\d{3}1\d{3}$/)
  expect(await replay('--from', '1')).toMatchObject({ ok: true, findings: [] })
})

it('replay finds such a restart that shows only in a later ledger, and still reports a real difference', async () => {
  const { dir, counts, replay } = await restartWithin('/held-quietly', '/outside')
  expect(counts).toMatch(/^\d{3}-2\d{3}$/)
  expect(await replay('--from', '1')).toMatchObject({ ok: true, findings: [] })

  writeFileSync(join(dir, 'outside'), 'now')
  const { ok, counts: verdicts, findings } = await replay('--from', '1')
  expect([ok, verdicts.differs]).toEqual([false, 1])
  expect(findings).toMatchObject([
    { verdict: 'differs', lines: expect.arrayContaining([expect.stringContaining('now')]) }
  ])

  writeFileSync(join(dir, 'outside'), 'then')
  const seq = findings[0]!.seq
  expect(await replay('--seq', String(seq))).toMatchObject({ ok: true, findings: [{ seq, verdict: 'same' }] })
  expect(await replay('--from', String(seq + 1))).toMatchObject({ ok: true, findings: [] })
}, 600_000)
