/** A deterministic server runs on validators with and without the agreed world. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { withNodes } from '../../differential/sites.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { MAIN } from '../../helpers/node-process.ts'
import { writeTree } from '../../helpers/trees.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { NEEDS_TRACER } from '../../unit/adapters/world-helpers.ts'

const manifestWith = (adapteroptions: object) =>
  JSON.stringify({ adapter: 'http', binary: 'node', binargs: ['bin/app.cjs'], adapteroptions })
const PROJECT = {
  'contract.json': manifestWith({ timeout: 19, times: false }),
  'bin/app.cjs': `
const fs = require('fs')
require('http').createServer(({ method, url }, response) => {
  if (method === 'PUT') fs.writeFileSync(url.slice(1), '')
  else response.setHeader('last-modified', fs.statSync('.' + url).mtime.toUTCString())
  response.end()
}).listen(8000)`
}

it('gets times for its files from the first deploy at which all validators have it', {
  ...NEEDS_TRACER,
  timeout: 900_000
}, async () => {
  const base = await makeTempDir()
  const project = writeTree(join(base, 'project'), PROJECT)
  await withNodes({ project, dir: join(base, 'net'), nodes: 2, main: MAIN }, async (network) => {
    const dirs = network.nodes.map(({ dir }) => dir)
    async function restart(index: number, sandbox: string) {
      await network.nodes[index]!.stop()
      const path = join(dirs[index]!, 'cfg/hp.cfg')
      writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), sandbox }))
      await network.startNode(index)
    }
    async function deploy(lacksWorld: boolean) {
      await waitUntil('the first node knows of the second', async () => {
        const view = await adminRequest(dirs[0]!, '/v1/programs')
        return view.lacksWorld === lacksWorld
      })
      const { code, stderr } = await callCli(['deploy', ...dirs, project, '--accept-defaults', '--wait', '300'])
      expect([code, stderr.includes('lacks the agreed world')], stderr).toEqual([0, lacksWorld])
    }
    async function put(path: string) {
      expect((await fetch(network.originOf(0) + path, { method: 'PUT' })).status).toBe(200)
      expect(await network.hasOneState()).toBe(true)
    }
    const datesOf = (path: string) =>
      Promise.all([0, 1].map(async (at) => (await fetch(network.originOf(at) + path)).headers.get('last-modified')))

    writeTree(project, { 'contract.json': manifestWith({ timeout: 19 }) })
    await restart(1, 'off')
    await deploy(true)
    await put('/old')
    expect(await datesOf('/old')).toEqual([null, null])

    await restart(1, 'auto')
    await deploy(false)
    const [deployed] = await datesOf('/old')
    expect(deployed).toMatch(/GMT$/)

    await restart(1, 'off')
    await put('/new')
    expect(await datesOf('/old')).toEqual([deployed, deployed])
  })
})
