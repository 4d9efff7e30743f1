// Programs with the real library and adapter of release 0.4, in networks that this release founds.
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { LedgerSummary, LedgerView } from '../../../src/operator/admin-api/index.js'
import { callCli, callJson } from '../../helpers/call-cli.js'
import { editConfig } from '../../helpers/node-dir.js'
import { ProjectNetwork, succeed } from '../../helpers/project-network.js'
import { unpackRelease } from '../../helpers/release.js'
import { writeTree } from '../../helpers/trees.js'

const network = await ProjectNetwork.create()
const sample = join(network.dir, 'sample')
await unpackRelease('4', sample)

const CONTRACT = `
import { serve } from './hp-contract.mjs'

serve(({ text }) => {
  while (text === 'loop');
  return 'done'
})
`

it('a project of 0.4 keeps its budget, its round time, and the JSON of its ledgers', async () => {
  const [project, dir] = [join(sample, 'project'), join(network.dir, 'library')]
  writeFileSync(join(project, 'bin/contract.mjs'), CONTRACT)
  await succeed('new', dir, '--binary', project)
  expect(await editConfig(dir, {})).toMatchObject({ roundtime: 1000, contractid: 'hotpocket' })
  const node = await network.start(dir)
  expect(await network.request(node, 'hello')).toBe('done')
  const [{ seq }] = (await callJson<LedgerSummary[]>(['ledger', 'ls', dir, '--count', '1000'])).filter(
    ({ inputs }) => inputs > 0
  ) as [LedgerSummary]
  await expect(network.request(node, 'loop')).rejects.toThrow('longer than its budget')
  expect(node.hasLogged(/longer than the budget of 2000 ms/)).toBe(true)
  const { outputs, readable } = await callJson<LedgerView>(['ledger', 'show', `${seq}`, dir])
  expect(outputs?.firstOutputs).toMatchObject([{ encoding: 'hex' }])
  expect(readable?.outputs?.firstOutputs).toMatchObject([{ encoding: 'text', preview: 'done' }])
  expect((await succeed('ledger', 'show', `${seq}`, dir)).stdout).toContain('"done"')
})

it('a server of 0.4 keeps its port under the new adapter, and a changed one must name it', async () => {
  const serve = (port: number, text: string) =>
    `require('http').createServer((_, response) => response.end('${text}')).listen(${port});`
  const write = (script: string, options = {}) => {
    const adapteroptions = { linger: 0, timeout: 20, ...options }
    const json = JSON.stringify({ adapter: 'http', binary: 'node', binargs: ['bin/app.js'], adapteroptions })
    return writeTree(join(network.dir, 'server'), { 'contract.json': json, 'bin/app.js': script })
  }
  const both = serve(8080, 'public') + serve(3001, 'private')
  const dir = join(network.dir, 'adapted')
  await succeed('new', dir, '--binary', write(both))
  copyFileSync(join(sample, 'adapted-network/node1/bin/hp-adapter.mjs'), join(dir, 'bin/hp-adapter.mjs'))
  const node = await network.start(dir)
  const ask = async (method: string) => (await fetch(node.userUrl.replace('ws', 'http'), { method })).text()
  const deploy = (project: string) => callCli(['deploy', dir, project, '--wait', '200'])
  await node.waitFor('trials', ({ seq }) => seq > 2)
  expect(await ask('POST')).toBe('public')

  expect(await deploy(write(both))).toMatchObject({ code: 0 })
  expect([await ask('POST'), await ask('GET')]).toEqual(['public', 'public'])
  const changed = serve(2000, 'metrics') + both
  expect(await deploy(write(changed))).toMatchObject({ code: 1, stderr: expect.stringContaining('2000, 3001, 8080') })
  expect(await ask('POST')).toBe('public')
  expect(await deploy(write(changed, { port: 8080 }))).toMatchObject({ code: 0 })
  expect(await ask('POST')).toBe('public')
})
