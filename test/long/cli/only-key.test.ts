/** The commands that stop a node, while it has the only copy of its key. systemd is faked, and no step is carried out. */
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { installService } from '../../../src/cli/service/install.ts'
import { removeService } from '../../../src/cli/service/remove.ts'
import { contractPaths } from '../../../src/config/index.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'

const service = vi.hoisted(() => ({ dir: '', pid: 0 }))

vi.mock('../../../src/cli/service/places.ts', async (original) => {
  const real = await original<typeof import('../../../src/cli/service/places.ts')>()
  return {
    ...real,
    get NODES() {
      return dirname(service.dir)
    },
    serviceOf: (dir: string) => ({ ...real.serviceOf(dir), dir: service.dir })
  }
})
vi.mock('../../../src/cli/service/plan.ts', () => ({ carryOut: (plan: () => Promise<unknown>) => plan() }))
vi.mock('../../../src/cli/service/search-path.ts', () => ({
  planSearchPath: async () => ['', []],
  findOwnNode: async () => null
}))
vi.mock('../../../src/cli/service/units.ts', async (original) => ({
  ...(await original<object>()),
  showUnit: async (_: string, property: string) => (property === 'MainPID' ? String(service.pid) : '')
}))

it('stop, service remove and service install refuse until a deleted key file is back', async () => {
  const cluster = await Cluster.create({ nodes: 1, contract: 'counter' })
  const node = cluster.node(0)
  const { config } = contractPaths(node.dir)
  const { seckey, ...settings } = JSON.parse(fs.readFileSync(config, 'utf8'))
  const seckeyfile = join(await makeTempDir(), 'key')
  fs.writeFileSync(seckeyfile, seckey, { mode: 0o600 })
  fs.writeFileSync(config, JSON.stringify({ ...settings, seckeyfile }))
  await cluster.startAll()
  Object.assign(service, { dir: node.dir, pid: node.pid })
  vi.spyOn(process, 'chdir').mockImplementation(() => {})

  fs.rmSync(seckeyfile)
  const refusal = /key is gone, and the running node may have the only copy/
  await expect(removeService(node.dir, { dryRun: true })).rejects.toThrow(refusal)
  await expect(installService(node.dir, { dryRun: true })).rejects.toThrow(refusal)
  expect(await callCli(['stop', node.dir])).toMatchObject({ code: 1, stderr: expect.stringMatching(refusal) })

  fs.writeFileSync(seckeyfile, seckey, { mode: 0o600 })
  await removeService(node.dir, { dryRun: true })
  expect(await callCli(['stop', node.dir])).toMatchObject({ code: 0, stdout: expect.stringContaining('has stopped') })
})
