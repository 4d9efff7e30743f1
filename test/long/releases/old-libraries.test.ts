// A program with an outdated contract library cannot come into force again.
import { copyFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.ts'
import { findOriginalRoot } from '../../../src/config/index.ts'
import { ORIGINAL_PROGRAM } from '../../../src/consensus/approvals.ts'
import { adminPost, adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { startDevnet, unpackRelease } from '../../helpers/release.ts'

const WAIT = ['--wait', '200']
const POLL = { timeout: 120_000, interval: 200 }
const LIBRARY = 'bin/hp-contract.mjs'
const OUTDATED = /bin\/hp-contract\.mjs holds an outdated contract library.*--libraries/
const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ text }, { state }) => {
  if (text === 'add') state.set('total', state.get('total', 0) + 100)
  return String(state.get('total'))
})
`

/** Makes one program twice: with the library of release 0.2, which overwrites a newer store, and with today's. */
async function makeProjects() {
  const base = await makeTempDir()
  await unpackRelease('2', base)
  const [old, renewed] = [join(base, 'project'), join(base, 'renewed')]
  await callJson(['init', renewed])
  for (const project of [old, renewed]) await writeFile(join(project, 'bin/contract.mjs'), CONTRACT)
  return { old, renewed, dir: join(base, 'own-network') }
}

it('no command and no stored approval brings an outdated library back', async () => {
  const { old, renewed, dir } = await makeProjects()
  const nodes = [join(dir, 'node1'), join(dir, 'node2')] as const
  const [node] = nodes
  const first = await startDevnet(['--dir', dir, '--contract', renewed, '--nodes', '2'], onCleanup)
  await writeFile(join(renewed, 'bin/second'), '')
  expect((await callCli(['deploy', ...nodes, renewed, ...WAIT])).code).toBe(0)
  expect(await callCli(['deploy', node, 'original'])).toMatchObject({ code: 0 })
  const pending = async () => (await adminRequest(node, '/v1/config')).pending
  expect(await pending()).toMatchObject([{ supporters: [expect.any(String)] }])
  await first.stop()

  // This stands for an approval that was given before the node was upgraded.
  for (const each of nodes) await copyFile(join(old, LIBRARY), join(await findOriginalRoot(each), LIBRARY))
  const client = await HotPocketClient.connect((await startDevnet(['--dir', dir], onCleanup)).userUrls)
  onCleanup(() => client.close())
  expect(await client.request('add')).toBe('100')
  await expect.poll(pending, POLL).toMatchObject([{ supporters: [], heldBack: expect.stringMatching(OUTDATED) }])

  for (const way of [['previous'], ['original', '--dry-run'], [old], [old, '--dry-run']]) {
    const refused = await callCli(['deploy', nodes[1], ...way])
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringMatching(OUTDATED)])
  }
  // The node refuses too, whichever program asks it.
  const wish = { kind: 'program', hash: ORIGINAL_PROGRAM } as const
  await expect(adminPost(nodes[1], '/v1/wishes', { wish })).rejects.toThrow(OUTDATED)
  expect(await client.request('add')).toBe('200')
})
