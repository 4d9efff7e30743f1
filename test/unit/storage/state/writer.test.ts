import fs from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { syncPath } from '../../../../src/storage/state/disk/files.ts'
import { TreeWriter } from '../../../../src/storage/state/snapshot/writer.ts'
import { Sandbox } from './helpers.ts'

vi.mock('../../../../src/storage/state/disk/files.ts', { spy: true })

// The power cuts on XFS do not reveal a lack of this sync.
it('syncs the copy of a linked file before that replaces the durable one', async () => {
  const box = new Sandbox()
  onTestFinished(() => box.destroy())
  box.write('file', 'durable')
  fs.linkSync(box.path('file'), box.path('link'))
  const synced: unknown[] = []
  vi.mocked(syncPath).mockImplementation(async (copy) => {
    synced.push({ content: fs.readFileSync(copy, 'utf8'), links: fs.statSync(box.path('file')).nlink })
  })
  const writer = new TreeWriter({ dir: box.stateDir, scratchDir: box.dir })
  await writer.apply({ kind: 'file', path: 'file', executable: false, size: 3, base: 'patch' })
  writer.close()
  expect(synced).toEqual([{ content: 'durable', links: 2 }])
  expect([box.read('file'), box.read('link')]).toEqual(['dur', 'durable'])
})
