/** When the mounts of a sandbox that is kept between executions count as stale. */
import fs from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { HostFiles } from '../../../src/contract/sandbox/host-files.ts'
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

it("a server's sandbox outlasts an update of the system, but not a new file in the place of a hidden one", async () => {
  const dir = await makeTempDir()
  const replace = (name: string): string => {
    fs.writeFileSync(join(dir, 'new'), '')
    fs.renameSync(join(dir, 'new'), join(dir, name))
    return join(dir, name)
  }
  const host = new HostFiles()
  host.watchSystem(replace('ld.so.cache'))
  host.watch(replace('secret'))
  replace('ld.so.cache')
  expect([host.isStale(0, true), host.isStale(0, false)]).toEqual([false, true])
  replace('secret')
  expect(host.isStale(0, true)).toBe(true)
})
