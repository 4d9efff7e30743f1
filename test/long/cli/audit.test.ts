// The record of `collect` and `median` on real networks: an auditor replays it, and no user gets it.
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import type { ReplayReport } from '../../../src/cli/debug/replay/replay.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import type { NodeProcess } from '../../helpers/node-process.ts'
import { buildRelease, hasCommit, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { succeed } from '../../helpers/project-network.ts'
import { needsLanguage } from '../../helpers/projects.ts'

const SLOW = { timeout: 400_000 }

/** Each validator vouches for a text with its private file `stamp`. Users learn only how many have. */
const PROGRAMS = {
  node: [
    'bin/contract.mjs',
    `import { existsSync, readFileSync } from 'node:fs'
import { serve } from './hp-contract.mjs'
const vouch = (text, party) => {
  const own = existsSync('stamp') ? \`\${readFileSync('stamp')} \${text} \${Math.random()}\` : null
  return party.collect(own, { accept: (value) => value.startsWith(\`genuine \${text} \`) })
}
serve(async ({ text }, ledger) => {
  if (text === 'hello') return 'hello'
  if (text === 'job') return ledger.schedule('vouch', { at: ledger.time }) ?? 'scheduled'
  if (text === 'raw') return ledger.state.set('raw', await ledger.party.quorum(1, 3000)) ?? 'raw'
  const [stamps, price] = await Promise.all([vouch(text, ledger.party), ledger.party.median(Math.random())])
  ledger.state.set(text, [stamps, price])
  ledger.emit('vouched', text)
  return Object.keys(stamps).length >= 3
}, { jobs: { vouch: async (_, { party, state }) => state.set('job', await vouch('job', party)) } })`
  ],
  python: [
    'bin/contract.py',
    `import os, random
from hp_contract import serve
def handle(request, ledger):
    text = request.text
    own = f"{open('stamp').read()} {text} {random.random()}" if os.path.exists("stamp") else None
    stamps = ledger.party.collect(own, accept=lambda value, _: value.startswith(f"genuine {text} "))
    ledger.state.set(text, [stamps, ledger.party.median(random.random())])
    return len(stamps) >= 3
serve(handle)`
  ]
} as const

async function create(template: keyof typeof PROGRAMS, config = {}): Promise<Cluster> {
  const contract = await makeTempDir()
  await succeed('init', contract, '--template', template)
  await writeFile(join(contract, PROGRAMS[template][0]), PROGRAMS[template][1])
  const cluster = await Cluster.create({ contract, config })
  for (const node of cluster.nodes) await stamp(node, 'genuine')
  return cluster
}

const stamp = (node: NodeProcess, word: string) => writeFile(join(node.dir, 'stamp'), word)
const urlOf = (node: NodeProcess, path: string): string => node.userUrl.replace('ws', 'http') + path
const ask = async (node: NodeProcess, body: string): Promise<string> =>
  await (await fetch(urlOf(node, '/v1/request'), { method: 'POST', body })).text()

/** Does what docs/reference/replay.md tells an auditor to do. */
async function startAudit(source: NodeProcess) {
  const base = await makeTempDir()
  const files = [join(base, 'start.hpb')]
  const { fullNetworkId } = await adminRequest(source.dir, '/v1/id')
  await succeed('backup', source.dir, ...files, '--no-keys')
  return {
    async export(): Promise<void> {
      await succeed('ledger', 'export', source.dir, join(base, 'ledgers.hpl'))
      files.push(join(base, 'ledgers.hpl'))
    },
    async replay(...args: string[]): Promise<ReplayReport> {
      const { stdout, stderr } = await callCli(['replay', ...files, '--network', fullNetworkId, '--json', ...args])
      return JSON.parse(stdout || expect.fail(stderr))
    }
  }
}

function expectConfirmed({ ok, counts, findings, notes }: ReplayReport, least: number): void {
  expect({ ok, findings, notes }).toEqual({ ok: true, findings: [], notes: [] })
  expect(counts.same).toBeGreaterThanOrEqual(least)
}

it('an auditor replays a Python program, also while a validator was down', {
  ...SLOW,
  ...needsLanguage('python')
}, async () => {
  const cluster = await create('python')
  await cluster.startAll()
  const first = cluster.node(0)
  expect(await ask(first, 'before the period')).toBe('true')
  await cluster.waitUntilSettled()
  const audit = await startAudit(first)
  for (let count = 0; count < 20; count++) {
    if (count === 10) await cluster.node(3).kill()
    expect(await ask(first, `text ${count}`)).toBe('true')
  }
  await stamp(cluster.node(1), 'forged')
  await stamp(cluster.node(2), 'forged')
  expect(await ask(first, 'refused')).toContain('agreed on no set')
  await cluster.waitUntilSettled()
  await audit.export()
  await cluster.stopAll()
  expectConfirmed(await audit.replay(), 21)
})

it('two wrong keys hold up no ledger, and a replay says which messages it lacks', SLOW, async () => {
  const cluster = await create('node')
  await cluster.startAll()
  const first = cluster.node(0)
  for (const node of cluster.nodes.slice(2)) await stamp(node, 'forged')
  expect(await ask(first, 'job')).toBe('scheduled')
  const logOf = ({ dir }: NodeProcess) => readFile(join(dir, 'log/contract.stderr.log'), 'utf8').catch(() => '')
  await cluster.waitUntil('three tries', async () => {
    expect(await ask(first, 'hello')).toMatch(/hello|jobs must run first/)
    return (await logOf(first)).split('job vouch is undone').length > 3
  })
  for (const node of cluster.nodes) {
    expect(await logOf(node)).toContain('party.collect failed; rejected: ')
    expect(await logOf(node)).not.toContain('timed out')
    expect((await node.status())?.lastDifference).toBeNull()
  }
  await cluster.waitUntil('an answer', async () => (await ask(first, 'raw')) === 'raw')
  await cluster.waitUntil('a later ledger', async () => (await ask(first, 'hello')) === 'hello')
  const audit = await startAudit(first)
  await cluster.stopAll()
  const { ok, findings, notes } = await audit.replay()
  expect([ok, findings]).toEqual([
    false,
    [{ seq: expect.any(Number), verdict: 'partyLine', lines: [expect.stringContaining('only `collect` and `median`')] }]
  ])
  expect(notes.join(), 'the cause is known').not.toContain('a program that was replaced')
  expectConfirmed(await audit.replay('--to', `${(findings[0]?.seq ?? 0) - 1}`), 3)
})

const { commit } = PREVIOUS_RELEASE

it('the previous release computes the same record, and no release shows it to users', {
  ...SLOW,
  ...needs('the git history', hasCommit(commit))
}, async () => {
  const cluster = await create('node', { wireversion: PREVIOUS_RELEASE.wire })
  const previous = buildRelease(commit, join(cluster.dir, 'release'))
  // Neither release has a quorum, so a ledger is kept only if they agree.
  for (const node of cluster.nodes.slice(2)) node.main = previous
  await cluster.startAll()
  const audit = await startAudit(cluster.node(0))
  const texts: string[] = []
  const vouch = async (node: NodeProcess): Promise<void> => {
    texts.push(`text ${texts.length}`)
    expect(await ask(node, texts.at(-1) as string)).toBe('true')
  }
  for (const node of cluster.nodes) await vouch(node)

  for (const node of [cluster.node(0), cluster.node(3)]) {
    const client = await HotPocketClient.connect([node.userUrl], { keyPair: createKeyPair(), sign: true })
    onCleanup(async () => client.close())
    texts.push(`text ${texts.length}`)
    const { receipt } = await client.request(texts.at(-1) as string, { receipt: true })
    expect(JSON.stringify(receipt)).not.toMatch(/party|genuine/)
    // An event of a later ledger shows that a stream has passed all records.
    await vouch(node)
    const seen: unknown[] = []
    for await (const { topic, value } of await client.subscribe('*', { cursor: '0' })) {
      if (seen.push([topic, value]) === texts.length) break
    }
    expect(seen).toEqual(texts.map((text) => ['vouched', text]))
    // Anybody can sign for the key that the record names: this signature fits one message in four.
    for (let tries = 0; tries < 16; tries++) {
      const signed = { 'HP-Expiry': `${Date.now() + 20_000 + tries}`, 'HP-Signature': '01'.padEnd(128, '0') }
      const headers = { 'HP-User': '0'.repeat(64), ...signed }
      expect((await fetch(urlOf(node, '/v1/events?cursor=0'), { headers })).status).toBe(401)
    }
  }

  await cluster.waitUntilSettled()
  for (const node of cluster.nodes) expect((await node.status())?.lastDifference).toBeNull()
  for (const node of cluster.nodes.slice(0, 2)) {
    await node.stop()
    node.main = previous
    await node.start()
    await cluster.waitUntilReady()
  }
  for (const node of cluster.nodes) await vouch(node)
  await cluster.waitUntilSettled()
  await cluster.stopAll()
  await audit.export()
  expectConfirmed(await audit.replay(), texts.length)
})
