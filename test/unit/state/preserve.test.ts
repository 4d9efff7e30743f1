import fs from 'node:fs'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { StateStore } from '../../../src/state/index.js'
import { NEEDS_LINUX } from '../../helpers/needs.js'

const synced: { dir: string; paths: string[]; isAll: boolean }[] = []
let isOnLocalDisk = false
vi.mock('../../../src/state/disk/files.js', async (original) => {
  const real = (await original()) as typeof import('../../../src/state/disk/files.js')
  return {
    ...real,
    syncPaths: async (dir: string, paths: ReadonlySet<string>, max?: number) => {
      synced.push({ dir, paths: [...paths], isAll: max === 0 })
    }
  }
})
vi.mock('../../../src/system/file-system-kind.js', () => ({ isOnLocalDisk: () => isOnLocalDisk }))
const { DISK_DIR, Sandbox } = await import('./helpers.js')

let box: InstanceType<typeof Sandbox>
let store: StateStore

beforeEach(async () => {
  isOnLocalDisk = false
  box = new Sandbox(DISK_DIR)
  store = await box.open()
  box.write('a', 'a')
  box.write('dir/b', 'b')
  box.write('dir/c', 'c')
  box.write('other/d', 'd')
  // As if it had been there for long: what was just written is looked at again by each scan.
  for (const file of ['a', 'dir/b', 'dir/c', 'other/d']) await settle(file)
  await store.commit((await store.scan()).root)
})
afterEach(() => box.destroy())

/** Waits until a scan can trust the times of a file. */
async function settle(file: string): Promise<void> {
  await vi.waitFor(() => expect(Date.now() - fs.statSync(box.path(file)).ctimeMs).toBeGreaterThan(100), 10_000)
}

/** What `preserve` writes to the disk, as paths of the state. */
async function preserve(): Promise<string[]> {
  synced.length = 0
  await store.preserve()
  return synced.flatMap(({ paths }) => paths.map((path) => path.slice(box.stateDir.length + 1))).sort()
}

it('writes all to the disk first, as another process may have left it unwritten', async () => {
  expect(await preserve()).toEqual(['', 'a', 'dir', 'dir/b', 'dir/c', 'other', 'other/d'])
  expect(synced).toMatchObject([{ dir: box.stateDir, isAll: true }])
  expect(await preserve()).toEqual([])
})

it('then writes what changed since, also what was committed or rolled back in between', NEEDS_LINUX, async () => {
  await preserve()
  box.write('a', 'A')
  await store.commit((await store.scan()).root)
  fs.rmSync(box.path('dir/b'))
  await store.rollback()
  await settle('a')
  await settle('dir/b')
  box.write('other/d', 'D')
  await store.scan()
  expect(await preserve()).toEqual(['', 'a', 'dir', 'dir/b', 'other', 'other/d'])
  expect(synced).toMatchObject([{ isAll: false }])
  await settle('other/d')
  await store.scan()
  await preserve()
  box.write('other/d', 'once more')
  await store.scan()
  expect(await preserve()).toEqual(['', 'other', 'other/d'])
})

it(
  'on a local disk, syncs a directory only if one of its names may have changed',
  NEEDS_LINUX,
  async ({ onTestFinished }) => {
    isOnLocalDisk = true
    await store.close()
    store = await box.open()
    vi.useFakeTimers({ toFake: ['Date', 'performance'] })
    onTestFinished(() => void vi.useRealTimers())
    const append = async () => {
      fs.appendFileSync(box.path('other/d'), 'more')
      await store.scan()
      return await preserve()
    }
    await append()
    expect(await append()).toEqual(['other/d'])
    // The scan replaces a hard link by a copy, which changes the directory.
    fs.linkSync(box.path('other/d'), `${box.dir}/link`)
    expect(await append()).toEqual(['other', 'other/d'])
    // A ctime proves nothing until the clock has left it behind.
    expect(await append()).toEqual(['other', 'other/d'])
    vi.advanceTimersByTime(3_600_000)
    await append()
    expect(await append()).toEqual(['other/d'])
    fs.rmSync(box.path('a'))
    expect(await append()).toEqual(['', 'other/d'])
  }
)
