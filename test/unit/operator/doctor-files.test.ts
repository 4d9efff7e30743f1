import { mkdir, mkdtemp, rename, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { examineLinks } from '../../../src/operator/diagnosis/files.ts'

it('doctor tells of symlinks where the node keeps its own', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'hp-doctor-'))
  onTestFinished(() => rm(dir, { recursive: true }))
  for (const name of ['bin', 'cfg', 'hist', 'log']) await mkdir(join(dir, name))
  expect(await examineLinks(dir)).toEqual([])
  await rename(join(dir, 'log'), join(dir, 'elsewhere'))
  await symlink('elsewhere', join(dir, 'log'))
  expect(await examineLinks(dir)).toMatchObject([{ state: 'note', found: expect.stringMatching(/^symlinks: log;/) }])
})
