// Programs that hold the library of an older release, on real nodes.
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.js'
import { ORIGINAL_PROGRAM } from '../../../src/consensus/approvals.js'
import { adminPost, adminRequest, type DoctorReport } from '../../../src/operator/admin-api/index.js'
import { callCli, callJson } from '../../helpers/call-cli.js'
import { makeTempDir, onCleanup } from '../../helpers/cluster.js'
import { startDevnet, unpackRelease } from '../../helpers/release.js'

const WAIT = ['--wait', '200']
const POLL = { timeout: 120_000, interval: 200 }
const LOSES_WRITES = /bin\/hp-contract\.mjs holds the contract library of release 0\.3, which can lose .*--libraries/
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ text }, { state }) => {
  if (text === 'add') state.set('total', state.get('total', 0) + 100)
  if (text === 'big') state.set('total', 2n ** 64n + 1n)
  return String(state.get('total'))
})
`

/** Starts a network on a release's library. `renewed` is the same program with today's library. */
async function startOn(release: string, count: number) {
  const base = await makeTempDir()
  await unpackRelease(release, base)
  const [old, renewed, dir] = [join(base, 'project'), join(base, 'renewed'), join(base, 'own-network')]
  await callJson(['init', renewed])
  for (const project of [old, renewed]) await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  const network = await startDevnet(['--dir', dir, '--contract', old, '--nodes', String(count)], onCleanup)
  const client = await HotPocketClient.connect(network.userUrls)
  onCleanup(() => client.close())
  const nodes = Array.from({ length: count }, (_, index) => join(dir, `node${index + 1}`))
  return { old, renewed, network, client, nodes, node: nodes[0] as string }
}

const warningsOf = async (node: string) =>
  (await adminRequest(node, '/v1/status')).conditions.map(({ cause }) => cause).join('\n')

async function examine(node: string): Promise<string> {
  const { checks } = JSON.parse((await callCli(['doctor', node, '--json'])).stdout) as DoctorReport
  return checks.map(({ found, advice }) => `${found}: ${advice}`).join('\n')
}

it('names the library of 0.3 everywhere, and goes back to it only while it can read the state', async () => {
  const { old, renewed, network, client, node } = await startOn('3', 1)
  expect(await client.request('add')).toBe('100')
  expect(await examine(node)).toMatch(LOSES_WRITES)
  expect(await warningsOf(node)).toMatch(LOSES_WRITES)
  await expect.poll(async () => (await callCli(['logs', node])).stdout, POLL).toMatch(LOSES_WRITES)

  const mended = await callCli(['deploy', node, renewed, ...WAIT])
  expect([mended.code, mended.stderr]).toEqual([0, expect.not.stringContaining('release 0.3')])
  await expect.poll(() => warningsOf(node), POLL).not.toContain('release 0.3')
  expect(await client.request('add')).toBe('200')
  const back = await callCli(['deploy', node, 'original', ...WAIT])
  expect([back.code, back.stderr]).toEqual([0, expect.stringMatching(LOSES_WRITES)])
  expect(await client.request('add')).toBe('300')

  expect((await callCli(['deploy', node, renewed, ...WAIT])).code).toBe(0)
  expect(await client.request('big')).toBe('18446744073709551617')
  for (const way of [['previous'], [old], [old, '--dry-run']]) {
    const refused = await callCli(['deploy', node, ...way])
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringMatching(/unsafe.*cannot read the store/)])
  }
  expect(await client.request('get')).toBe('18446744073709551617')

  await client.close()
  await network.stop()
  expect(await examine(node)).not.toContain('release 0.3')
  // A restored node has the original program in bin/ until it starts.
  const [backup, restored] = [`${old}.backup`, `${old}.restored`]
  await callJson(['backup', node, backup])
  await callJson(['restore', backup, restored])
  expect(await examine(restored)).not.toContain('release 0.3')
  await writeFile(join(node, 'bin/hp-contract.mjs'), await readFile(join(old, 'bin/hp-contract.mjs')))
  expect(await examine(node)).toMatch(LOSES_WRITES)
})

it('holds an approval of the library of 0.2 back once a ledger has moved the values', async () => {
  const { renewed, client, nodes, node } = await startOn('2', 2)
  expect((await callCli(['deploy', ...nodes, renewed, ...WAIT])).code).toBe(0)
  expect(await callCli(['deploy', node, 'original'])).toMatchObject({ code: 0 })
  const pending = async () => (await adminRequest(node, '/v1/config')).pending
  expect(await pending()).toMatchObject([{ supporters: [expect.any(String)] }])

  expect(await client.request('add')).toBe('100')
  const heldBack = expect.stringContaining('the contract library of release 0.2')
  await expect.poll(pending, POLL).toMatchObject([{ supporters: [], heldBack }])
  // The node refuses too, whichever program asks it.
  const approval = { kind: 'program', hash: ORIGINAL_PROGRAM } as const
  await expect(adminPost(node, '/v1/wishes', { wish: approval })).rejects.toThrow('release 0.2')
  expect(await client.request('add')).toBe('200')
})
