import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createContractDir, loadConfig } from '../../../src/config/index.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

async function portOf(extra: Record<string, unknown>) {
  const dir = join(await makeTempDir(), 'node')
  await createContractDir(dir, { extra })
  return (await loadConfig(dir, { checkFiles: false })).users.hpPort
}

it.each([
  [{}, null],
  [{ hpport: 9000 }, 9000],
  [{ interface: 'hotpocket' }, 8081],
  [{ interface: 'hotpocket', hpport: 0 }, null]
])('with %j, hpport is %s', async (extra, port) => {
  expect(await portOf(extra)).toBe(port)
})

it('the default hpport may not be another port of the node', async () => {
  await expect(portOf({ interface: 'hotpocket', pubport: 8081 })).rejects.toThrow('hpport and pubport are both 8081')
})
