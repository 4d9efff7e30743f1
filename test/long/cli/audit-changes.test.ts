/** An audit follows a network through what happens in its life: new validators, a recovery, and restarts of its server. */
import { writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { describe, expect, it } from 'vitest'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { skipFor } from '../../helpers/needs.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { ProjectNetwork, succeed } from '../../helpers/project-network.ts'
import { findSandboxLack } from '../../helpers/sandbox-lack.ts'
import { writeTree } from '../../helpers/trees.ts'

const COUNTER = `import { serve } from './hp-contract.mjs'
serve((_, { state }) => state.set('count', state.get('count', 0) + 1) ?? state.get('count'))`

/** Its answers depend on a count that is only in its memory. */
const SERVER = `let count = 0
require('http').createServer((_, response) => {
  require('fs').appendFileSync('counts', \`\${++count} \${Math.random()}\\n\`)
  response.end(String(count))
}).listen(3000)`

const idOf = async ({ dir }: NodeProcess): Promise<string> =>
  (await adminRequest(dir, '/v1/id')).fullNetworkId as string

async function exportAll(network: ProjectNetwork, node: NodeProcess, name: string, ...words: string[]) {
  await network.waitUntilSettled()
  await succeed('ledger', 'export', node.dir, join(network.dir, name), ...words)
  return join(network.dir, name)
}

async function expectPass(id: string, leastRuns: number, ...words: string[]): Promise<void> {
  const { stdout, stderr } = await callCli(['replay', ...words, '--network', id, '--json'])
  const { ok, findings, counts } = JSON.parse(stdout || expect.fail(stderr))
  expect({ ok, findings }).toEqual({ ok: true, findings: [] })
  expect(counts.same).toBeGreaterThanOrEqual(leastRuns)
}

async function expectRefusal(id: string, cause: RegExp, ...words: string[]): Promise<void> {
  const result = await callCli(['replay', ...words, '--network', id])
  expect(result).toMatchObject({ code: 1, stdout: '', stderr: expect.stringMatching(cause) })
}

describe('an audit', { timeout: 400_000, ...skipFor(await findSandboxLack()) }, () => {
  it('goes from an encrypted backup through a new validator and a recovery', async () => {
    const network = await ProjectNetwork.create()
    writeTree(network.project, { 'bin/contract.mjs': COUNTER })
    const first = await network.start(await network.found('first'))
    await network.request(first, 'add')
    await network.waitUntilSettled()
    const foundersId = await idOf(first)
    const [backup, identity, key] = [join(network.dir, 'start.hpb'), join(network.dir, 'key'), await generateIdentity()]
    writeFileSync(identity, key, { mode: 0o600 })
    const recipient = await identityToRecipient(key)
    const { seq } = await callJson<{ seq: number }>([
      'backup',
      first.dir,
      backup,
      '--no-keys',
      '--recipient',
      recipient
    ])
    await network.request(first, 'add')
    const alone = await exportAll(network, first, 'alone.hpl')

    const second = await network.start(await network.join('second', first))
    await succeed('unl', 'add', first.dir, second.publicKey, '--wait')
    await network.request(second, 'add')
    const period = await exportAll(network, first, 'period.hpl', '--from', `${seq}`)
    const pairsId = await idOf(first)
    await expectRefusal(pairsId, /--identity/, backup, period)
    for (const id of [foundersId, pairsId]) await expectPass(id, 2, backup, period, '--identity', identity)
    await expectRefusal(pairsId, /have not signed these ledgers/, alone)

    await network.stopAll()
    network.nodes.pop()
    const recover = ['recover', first.dir, '--unl', first.publicKey]
    const { recovery } = await callJson<{ recovery: string }>(recover)
    await succeed(...recover, '--accept', recovery)
    await first.start()
    await network.waitUntilReady()
    await network.request(first, 'add')
    const recovered = await exportAll(network, first, 'recovered.hpl')
    await expectRefusal(pairsId, /recovery/, recovered)
    await expectRefusal(pairsId, /recovery/, period, backup, '--identity', identity, '--recovery', recovery)
    for (const id of [pairsId, await idOf(first)]) await expectPass(id, 4, recovered, '--recovery', recovery)
  })

  it('confirms a web server that keeps its memory across ledgers, and loses it at a restart', async () => {
    const network = await ProjectNetwork.create()
    await rm(network.project, { recursive: true })
    const json = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], onetimeusers: true }
    writeTree(network.project, { 'contract.json': JSON.stringify(json), 'bin/app.js': SERVER })
    const node = await network.start(await network.found('node'))
    const post = async () => (await fetch(node.userUrl.replace('ws', 'http'), { method: 'POST' })).text()
    expect([await post(), await post(), await post()]).toEqual(['1', '2', '3'])
    await network.waitUntilSettled()
    const backup = join(network.dir, 'middle.hpb')
    const { seq } = await callJson<{ seq: number }>(['backup', node.dir, backup, '--no-keys'])
    // A backup restarts the server, so that it saves.
    expect([await post(), await post()]).toEqual(['1', '2'])
    await network.waitUntilSettled()
    await node.stop()
    await node.start()
    await network.waitUntilReady()
    expect([await post(), await post()]).toEqual(['1', '2'])
    const id = await idOf(node)
    await expectPass(id, 7, await exportAll(network, node, 'all.hpl'))

    await expectPass(id, 4, backup, await exportAll(network, node, 'late.hpl', '--from', `${seq}`))
  })
})
