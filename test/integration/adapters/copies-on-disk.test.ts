import { truncateSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { StateCopy } from '../../../src/adapters/http/state-copy.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { writeTree } from '../../helpers/trees.ts'

const MIB = 1024 * 1024
const disk = vi.hoisted(() => ({ freeMib: 0 }))
vi.mock('../../../src/adapters/files.ts', async (original) => ({
  ...(await original<object>()),
  roomIn: () => disk.freeMib * MIB
}))

it.each([
  { atFirst: 600, later: 600, links: [] },
  { atFirst: 520, later: 520, links: ['large'] },
  { atFirst: 600, later: 520, links: ['large'] }
])("a read server's copy leaves the disk's reserve, with $atFirst and then $later MiB free", async (each) => {
  const dir = await makeTempDir()
  const state = writeTree(join(dir, 'state'), { small: 'a', large: '' })
  truncateSync(join(state, 'large'), 33 * MIB)
  const copy = new StateCopy(state, [join(dir, 'copy')])
  copy.look()
  for (disk.freeMib of [each.atFirst, each.later]) await copy.rebuild(0)
  expect([...copy.links.keys()]).toEqual(each.links)
})
