/** A program that keeps one file for each invoice and answers with all of them, in each of the ways that a node can run one. */

import fs from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { QUIET_ROUNDTIME_MS } from '../../src/base/model/pace.ts'
import { prepareContract } from '../../src/cli/devnet/contract.ts'
import { adminRequest } from '../../src/operator/admin-api/index.ts'
import { Cluster, makeTempDir } from './cluster.ts'
import type { NodeProcess } from './node-process.ts'
import { succeed } from './project-network.ts'
import { writeTree } from './trees.ts'

export const BY_HAND = 'by hand'

/** The invoices `slow` and `late` each write a second file after some seconds: within the request, or after it. */
const archive = (dir: string) => `
import fs from 'node:fs'
const pay = (name) => fs.writeFileSync('${dir}/' + name, 'paid')
function file(name) {
  pay(name)
  if (name === 'late') setTimeout(() => pay('late-later'), 8000)
  if (name === 'slow') {
    const sleep = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
    sleep(700)
    pay('slow-later')
    sleep(700)
  }
  const names = fs.readdirSync('${dir}').filter((each) => !/^\\.|^hp-/.test(each)).sort()
  return names.map((each) => each + '=' + fs.readFileSync('${dir}/' + each)).join(' ')
}
`
const CONTRACT = `${archive('state')}
import { serve } from './hp-contract.mjs'
serve((request) => file(request.text))`
const COMMAND = `${archive('.')}
process.stdout.write(file(fs.readFileSync(0, 'utf8').trim()))`
const SERVER = `${archive('.')}
import { createServer } from 'node:http'
createServer((request, response) => response.end(file(request.url.slice(1)))).listen(process.env.PORT)`

export async function startArchive(kind: 'resident' | 'one-shot' | 'command' | 'server', nodes: number) {
  const project = join(await makeTempDir(), 'project')
  if (kind === 'command' || kind === 'server') {
    const json = { adapter: kind === 'server' ? 'http' : 'stdio', binary: 'node', binargs: ['bin/main.mjs'] }
    writeTree(project, { 'contract.json': JSON.stringify(json), 'bin/main.mjs': kind === 'server' ? SERVER : COMMAND })
  } else {
    await succeed('init', project)
    const json = {
      ...JSON.parse(fs.readFileSync(join(project, 'contract.json'), 'utf8')),
      resident: kind === 'resident'
    }
    writeTree(project, { 'contract.json': JSON.stringify(json), 'bin/contract.mjs': CONTRACT })
  }
  writeTree(project, { 'state/seed': 'paid' })
  const { keys } = await prepareContract(project, await makeTempDir())
  const cluster = await Cluster.start({ nodes, contract: project, config: { ...keys, upnp: 'off' } })

  async function file(name: string): Promise<string> {
    const url = `${cluster.node(0).userUrl.replace('ws', 'http')}/${kind === 'server' ? name : 'v1/request'}`
    return (await (await fetch(url, { method: 'POST', body: name })).text()).trim()
  }
  return { cluster, file }
}

/**
 * For 12 s after a start, even a quiet network executes a ledger each second, and a change during an execution counts as the
 * program's. After a longer pause than that second, the next ledger is most of a round away.
 */
export async function waitUntilIdle(cluster: Cluster): Promise<void> {
  await cluster.waitUntilSettled()
  const isIdle = async (node: NodeProcess) => {
    const [tip] = await adminRequest(node.dir, `/v1/ledgers?from=${(await node.status())?.seq ?? 1}&count=1`)
    const ageMs = tip === undefined ? 0 : Date.now() - Date.parse(tip.time)
    return ageMs > 3000 && ageMs < QUIET_ROUNDTIME_MS / 2
  }
  await cluster.waitUntil('a pause between ledgers', async () =>
    (await Promise.all(cluster.nodes.map(isIdle))).every(Boolean)
  )
}

export function tamper({ dir }: NodeProcess): void {
  fs.rmSync(join(dir, 'state/january'))
  fs.writeFileSync(join(dir, 'state/february'), BY_HAND)
  fs.writeFileSync(join(dir, 'state/import'), BY_HAND)
}

/** @param count how often the node's state has been tampered with */
export async function expectReported(node: NodeProcess, count: number): Promise<void> {
  const shown = (await succeed('status', node.dir)).stdout.replace(/\s+/g, ' ')
  expect(shown).toContain('state-changed')
  expect(shown).toContain('"state/import" was added; "state/february" was edited; "state/january" was deleted')
  for (const kept of [`state-added-${count}/import`, `state-edited-${count}/february`]) {
    expect(fs.readFileSync(join(node.dir, 'hist/set-aside', kept), 'utf8')).toBe(BY_HAND)
  }
}
