/** When the mounts of a sandbox that is kept between executions count as stale. */
import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { buildLayout } from '../../../src/contract/sandbox/layout.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

it("a read's sandbox is stale once state/ is another folder, but not for a change within it", async () => {
  const dir = await makeTempDir()
  const [state, replica] = [join(dir, 'state'), join(dir, 'hist/replica')]
  for (const folder of [state, replica]) fs.mkdirSync(folder, { recursive: true })
  const view = { dirAt: dir, isReadOnly: true, mounts: [{ from: replica, at: state }], links: [] }
  const none = { programs: [], system: [], readable: [], programLinks: [], secretPaths: [] }
  const { host } = buildLayout({ ...none, dir, binary: '/bin/sh', view, tmpBytes: null })
  fs.writeFileSync(join(state, 'data'), '')
  expect(host.findChange()).toBeNull()
  fs.renameSync(state, join(dir, 'hist/set-aside'))
  fs.mkdirSync(state)
  expect(host.findChange()).toBe(state)
})
