import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'

let failure: Error | null = null
vi.mock('node:fs', async (original) => {
  const real = (await original()) as typeof import('node:fs')
  const statSync = (...args: Parameters<typeof real.statSync>) => {
    if (failure !== null) throw failure
    return real.statSync(...args)
  }
  return { ...real, statSync }
})
const { DirectoryWatch } = await import('../../../../src/engine/lifecycle/directory-watch.ts')

let root: string
let dir: string
beforeEach(() => {
  failure = null
  root = fs.mkdtempSync(join(tmpdir(), 'hp-place-'))
  dir = join(root, 'node')
  fs.mkdirSync(dir)
})
afterEach(() => fs.rmSync(root, { recursive: true }))

it('notices that the directory is gone, or another', () => {
  const place = new DirectoryWatch(dir)
  expect(place.problem).toBeNull()
  fs.renameSync(dir, join(root, 'moved'))
  expect(place.problem?.message).toContain('was moved or removed')
  fs.mkdirSync(dir)
  expect(() => place.check()).toThrow('was moved or removed')
})

it('takes a disk that does not answer once for no sign that the directory is gone', () => {
  const place = new DirectoryWatch(dir)
  failure = Object.assign(new Error('EIO: i/o error, stat'), { code: 'EIO' })
  expect(place.problem).toBeNull()
  failure = null
  fs.renameSync(dir, join(root, 'moved'))
  expect(place.problem).not.toBeNull()
})
