// A real node whose program in force has an outdated adapter. The test of stored data has the real old adapters.
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { HotPocketClient } from '../../../src/client/node.js'
import { adminRequest } from '../../../src/operator/admin-api/index.js'
import { callCli } from '../../helpers/call-cli.js'
import { onCleanup } from '../../helpers/cluster.js'
import { ProjectNetwork, succeed } from '../../helpers/project-network.js'
import { writeTree } from '../../helpers/trees.js'

const network = await ProjectNetwork.create()
const OUTDATED = 'adapter is older than release 0.12'
const SERVER = "require('http').createServer((_, response) => response.end('served')).listen(8000)"

/** Starts a node on the project, with an adapter that names the release. */
async function startOn(release: string, name: string, json: object, files: Record<string, string>) {
  const project = writeTree(join(network.dir, `${name}-project`), { 'contract.json': JSON.stringify(json), ...files })
  const dir = join(network.dir, name)
  await succeed('new', dir, '--binary', project)
  appendFileSync(join(dir, 'bin/hp-adapter.mjs'), `//! hp-p2p adapter, version ${release}\n`)
  const node = await network.start(dir)
  const deploy = (...words: string[]) => callCli(['deploy', dir, ...words, '--wait', '200'])
  return { project, dir, node, deploy }
}

it('serves no users through an adapter of 0.11, until the project is deployed again', async () => {
  const json = { adapter: 'http', binary: 'node', binargs: ['bin/app.js'], adapteroptions: { timeout: 19 } }
  const { project, dir, node, deploy } = await startOn('0.11.0', 'server', json, { 'bin/app.js': SERVER })
  const ask = async (method: string) => {
    const response = await fetch(node.userUrl.replace('ws', 'http'), { method })
    return [response.status, await response.text()]
  }
  const listCodes = async () => (await adminRequest(dir, '/v1/status')).conditions.map(({ code }) => code)
  for (const method of ['GET', 'POST']) expect(await ask(method)).toEqual([503, expect.stringContaining(OUTDATED)])
  for (const sign of [true, false]) {
    const client = await HotPocketClient.connect(node.userUrl, { sign })
    onCleanup(() => client.close())
    await expect(client.request('POST /')).rejects.toThrow(OUTDATED)
    await expect(client.read('GET /')).rejects.toThrow(OUTDATED)
  }
  expect(await listCodes()).toContain('adapter-outdated')

  expect(await deploy(project)).toMatchObject({ code: 0 })
  for (const method of ['GET', 'POST']) expect(await ask(method)).toEqual([200, 'served'])
  expect(await listCodes()).not.toContain('adapter-outdated')
  expect(await deploy('previous')).toMatchObject({ code: 1, stderr: expect.stringContaining(OUTDATED) })
})
