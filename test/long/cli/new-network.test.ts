import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { WIRE } from '../../../src/base/model/wire.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { buildRelease, hasCommit, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { lacking, wireAt } from '../../helpers/rolling-update.ts'
import { waitUntil } from '../../helpers/wait.ts'

it('a network that begins with the oldest rules leaves them without an absent validator, while its clients retry', async () => {
  const config = { wireversion: undefined, roundtime: 600_000 }
  const cluster = await Cluster.create({ nodes: 4, contract: 'echo.sh', config })
  const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)]
  await first.start()
  await first.waitFor('an answer', () => true)
  const url = `${first.userUrl.replace('ws', 'http')}/v1/request?raw`
  const post = () => fetch(url, { method: 'POST', body: 'by HTTP\n' })
  const refused = await post()
  expect([refused.status, await refused.text()]).toEqual([503, expect.stringContaining('moving to wire version')])
  const client = await HotPocketClient.connect(first.userUrl, { sign: true })
  const answer = client.requestRaw('signed\n', { timeoutMs: 200_000 }).finally(() => client.close())
  await Promise.all([second.start(), third.start()])
  expect((await answer).text).toContain('signed')
  expect([await wireAt(first), await (await post()).text()]).toEqual([
    WIRE.oldestPeer,
    expect.stringContaining('by HTTP')
  ])
}, 300_000)

it.for([
  ['the previous release, before the network has raised its wire version', PREVIOUS_RELEASE.wire],
  ['this release, if the hp.cfg of the network has no wire version', undefined]
] as const)('joins and gets the id: %s', { timeout: 300_000 }, async ([, wireversion], { skip }) => {
  const { commit } = PREVIOUS_RELEASE
  skip(!hasCommit(commit), lacking(commit))
  const cluster = await Cluster.create({ nodes: 2, contract: 'echo.sh', config: { wireversion } })
  const [founder, dir] = [cluster.node(0).dir, join(cluster.dir, 'joined')]
  const main = wireversion === undefined ? MAIN : buildRelease(commit, join(cluster.dir, 'release'))
  cluster.node(1).main = main
  await cluster.startAll()
  const run = async (...words: string[]) => (await promisify(execFile)(process.execPath, [main, ...words])).stdout
  await run('join', dir, (await callCli(['invite', founder, '--observer'])).stdout.trim(), '--no-start')
  const { networkId } = await callJson<{ networkId: string }>(['id', founder])
  expect(networkId).toMatch(/^[0-9a-f]{64}$/)
  expect(JSON.parse(await run('id', dir, '--json'))).toMatchObject({ networkId })
})

it('a network of five with strict answers gives each one only after the next ledger', async () => {
  const cluster = await Cluster.start({ nodes: 5, contract: 'counter', config: { strictanswers: 1 } })
  const { client } = await cluster.connect(0)
  let lastSeq = Number.NEGATIVE_INFINITY
  for (let count = 0; count < 10; count++) {
    const { seq } = await client.requestRaw('add 1\n')
    expect(seq).toBeGreaterThan(lastSeq + 1)
    lastSeq = seq
  }
}, 300_000)

it('a network of five without strict answers needs no second ledger', async () => {
  const cluster = await Cluster.start({ nodes: 5, contract: 'counter' })
  const { client } = await cluster.connect(0)
  // Each request follows the last answer. If that answer took a second ledger, no two requests could be in adjacent ledgers.
  let lastSeq = Number.NEGATIVE_INFINITY
  await waitUntil('two requests in adjacent ledgers', async () => {
    for (let count = 0; count < 5; count++) {
      const { seq } = await client.requestRaw('add 1\n')
      if (seq === lastSeq + 1) return true
      lastSeq = seq
    }
    return false
  })
}, 300_000)
