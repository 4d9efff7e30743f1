import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { expect, test, vi } from 'vitest'

const synced: string[] = []
vi.mock('../../../../src/storage/state/disk/files.ts', async (original) => {
  const real = (await original()) as typeof import('../../../../src/storage/state/disk/files.ts')
  return {
    ...real,
    syncPaths: async (dir: string, paths: ReadonlySet<string>, max?: number) => {
      synced.push(...paths)
      return real.syncPaths(dir, paths, max)
    }
  }
})
const { StagingArea } = await import('../../../../src/storage/state/snapshot/staging.ts')
const { hashFile } = await import('../../../../src/storage/state/scan/hash-file.ts')
const { Pacer } = await import('../../../../src/base/util/pacer.ts')

test('a staged file that lacks a block is never committed', async () => {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'holes-'))
  const whole = path.join(dir, 'whole')
  fs.writeFileSync(whole, Buffer.alloc(200_000, 1))
  const { node } = await hashFile(whole, 'whole', new Pacer())
  const staging = await StagingArea.open(path.join(dir, 'meta'), new AbortController().signal)
  const file = staging.claim('a', node, false)
  const block = Buffer.alloc(65_536, 1)
  await staging.write(file, 0, [block])
  await staging.write(file, 2, [block, Buffer.alloc(200_000 - 3 * 65_536, 1)])
  await expect(staging.finish([file])).rejects.toMatchObject({ code: 'unavailable' })
  await staging.write(file, 1, [block])
  await staging.finish([file])
  fs.rmSync(dir, { recursive: true })
})

test('a staged file of zeros is on the disk when the copy is committed', async () => {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'zero-'))
  const zeros = path.join(dir, 'zeros')
  fs.writeFileSync(zeros, Buffer.alloc(3 * 65_536))
  const { node } = await hashFile(zeros, 'zeros', new Pacer())
  const staging = await StagingArea.open(path.join(dir, 'meta'), new AbortController().signal)
  const file = staging.claim('a', node, false)
  synced.length = 0
  await staging.finish([file])
  expect(synced).toEqual([path.join(staging.dir, file.name)])
  fs.rmSync(dir, { recursive: true })
})

test('what a staged file is too long by takes no room while the rest is fetched', async () => {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'long-'))
  const whole = path.join(dir, 'whole')
  const bytes = Buffer.alloc(5 * 65_536, 1)
  const nodeOf = async (size: number) => {
    fs.writeFileSync(whole, bytes.subarray(0, size))
    return (await hashFile(whole, 'whole', new Pacer())).node
  }
  const { signal } = new AbortController()
  const first = await StagingArea.open(path.join(dir, 'meta'), signal)
  const { name } = first.claim('a', await nodeOf(bytes.length), false)
  fs.writeFileSync(path.join(first.dir, name), bytes)
  await first.close()
  const next = await StagingArea.open(path.join(dir, 'meta'), signal)
  const file = next.claim('a', await nodeOf(2 * 65_536), false)
  expect(file).toMatchObject({ name, foundBytes: 2 * 65_536 })
  expect(fs.statSync(path.join(next.dir, name)).size).toBe(2 * 65_536)
  fs.rmSync(dir, { recursive: true })
})
