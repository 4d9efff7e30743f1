// A real node whose program in force has an earlier adapter. The test of stored data has the real old adapters.
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { openNetwork } from '../../../src/cli/devnet/network.ts'
import { prepareProgram } from '../../../src/cli/project/prepare.ts'
import { HotPocketClient } from '../../../src/client/node.ts'
import { ProgramStore } from '../../../src/governance/deploy/store.ts'
import { copyFiles } from '../../../src/governance/programs/files.ts'
import { manifestHash } from '../../../src/governance/programs/manifest.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { ProjectNetwork, succeed } from '../../helpers/project-network.ts'
import { writeTree } from '../../helpers/trees.ts'
import { finishCli, runCli, startCli } from '../../unit/cli/run-cli.ts'

const network = await ProjectNetwork.create()
const OUTDATED = 'adapter is older than release 0.12'
const SERVER = "require('http').createServer((_, response) => response.end('served')).listen(8000)"

/** Starts a node on the project, with an adapter that names the release. */
async function startOn(release: string, name: string, json: object, files: Record<string, string>) {
  const project = writeTree(join(network.dir, `${name}-project`), { 'contract.json': JSON.stringify(json), ...files })
  const dir = join(network.dir, name)
  await succeed('new', dir, '--binary', project, '--unsignedinputs', 'on')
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

  expect(await deploy(project)).toMatchObject({ code: 1, stderr: expect.stringContaining('older than release 0.13') })
  expect(await deploy(project, '--accept-defaults')).toMatchObject({ code: 0 })
  for (const method of ['GET', 'POST']) expect(await ask(method)).toEqual([200, 'served'])
  expect(await listCodes()).not.toContain('adapter-outdated')
  expect(await deploy('previous')).toMatchObject({ code: 1, stderr: expect.stringContaining(OUTDATED) })
})

it('stops once before a deploy that deletes the local files of a command, by its path or its hash', async () => {
  const json = { adapter: 'stdio', binary: 'sh', adapteroptions: { timeout: 19, local: ['state/orders'] } }
  const files = { 'bin/version': '1', 'state/orders': 'kept' }
  const { project, dir, node, deploy } = await startOn('0.12.0', 'command', json, files)
  const told = expect.stringContaining('DELETES state/orders')
  const tried = await callCli(['deploy', dir, project, '--dry-run', '--no-try', '--json'])
  expect(tried).toMatchObject({ code: 0, stderr: told })
  expect(await deploy(project)).toMatchObject({ code: 1, stderr: told })
  expect((await adminRequest(dir, '/v1/config')).pending).toEqual([])
  expect([(await adminRequest(dir, '/v1/programs')).deployments.length, existsSync(join(dir, 'state/orders'))]).toEqual(
    [1, true]
  )

  expect(await deploy(project, '--accept-defaults')).toMatchObject({ code: 0, stderr: told })
  expect(await network.request(node, 'printf served')).toBe('served')
  const untold = { code: 0, stderr: expect.not.stringContaining('DELETES') }
  expect(await deploy(writeTree(project, { 'bin/version': '2' }))).toMatchObject(untold)
  expect(await deploy('original')).toMatchObject(untold)
  // This stands for a program that another operator has offered.
  const offered = await prepareProgram(writeTree(project, { 'bin/version': '3' }), { workDir: await makeTempDir() })
  const { manifest, sourceOf } = offered
  await new ProgramStore(dir).add(manifest, (root) => copyFiles(manifest.files, sourceOf, root))
  expect(await deploy(manifestHash(manifest))).toMatchObject({ code: 1, stderr: told })
})

it('stops `dev` and `devnet` before they delete the local files of a network that they have kept', async () => {
  const json = { adapter: 'stdio', binary: 'sh', adapteroptions: { timeout: 19, local: ['state/orders'] } }
  const files = { 'contract.json': JSON.stringify(json), 'bin/version': '1', 'state/orders': 'kept' }
  const project = writeTree(join(network.dir, 'kept-project'), files)
  const dir = join(project, '.devnet')
  const { basePort } = await openNetwork({ dir, nodes: 1, contract: project, basePort: undefined })
  const adapter = join(dir, 'node1/bin/hp-adapter.mjs')
  appendFileSync(adapter, '//! hp-p2p adapter, version 0.12.0\n')
  const before = readFileSync(adapter, 'utf8')
  const dev = ['dev', project, '--base-port', String(basePort)]
  for (const words of [['devnet', '--dir', dir, '--contract', project, '--once'], dev]) {
    expect(await runCli(words)).toMatchObject({ code: 1, err: expect.stringContaining('DELETES state/orders') })
    expect([readFileSync(adapter, 'utf8') === before, existsSync(join(dir, 'node1/state/orders'))]).toEqual([
      true,
      true
    ])
  }

  const accepted = startCli([...dev, '--accept-defaults'])
  onCleanup(async () => void accepted.kill())
  accepted.stdout?.on('data', (text) => String(text).includes('The state is that of the last run') && accepted.kill())
  expect((await finishCli(accepted)).out).toContain('The state is that of the last run')
  expect(readFileSync(adapter, 'utf8') === before).toBe(false)
})
