import { expect, it, vi } from 'vitest'
import { serviceOf } from '../../../src/cli/service/places.ts'
import { startNode } from '../../../src/cli/service/units.ts'

const states = vi.hoisted(() => ['synced', 'catching-up', 'synced', 'synced'])

vi.mock('../../../src/cli/service/tools.ts', () => ({ runTool: async () => '4711' }))
vi.mock('../../../src/operator/admin-api/index.ts', () => ({ adminRequest: async () => ({ sync: states.shift() }) }))
vi.mock('../../../src/base/system/credentials.ts', async (original) => ({
  ...(await original()),
  asUser: (_: unknown, work: () => unknown) => work()
}))

it('`service install` waits for a node that falls behind in its first execution, which `doctor` would call a problem', async () => {
  await startNode(serviceOf('node'), { uid: 1, gid: 1 })
  expect(states).toEqual([])
})
