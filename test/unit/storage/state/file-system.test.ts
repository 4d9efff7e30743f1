import fs from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { explainNoRoom, findLacks, type StateStore, syncState } from '../../../../src/storage/state/index.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { canMountDisks, mountFoldingDisk, mountSmallDisk, releaseDisk } from '../../../helpers/small-disk.ts'
import { log, Sandbox } from './helpers.ts'

const dirs: string[] = []
function makeDir(): string {
  const dir = fs.mkdtempSync(path.join(tmpdir(), 'hp-fs-'))
  dirs.push(dir)
  return dir
}
const cleanups: (() => Promise<void>)[] = []
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup()
  for (const dir of dirs.splice(0)) {
    releaseDisk(dir)
    fs.rmSync(dir, { recursive: true, force: true })
  }
})

function copyState(from: StateStore, store: StateStore) {
  return syncState({
    store,
    target: from.committedRoot,
    log,
    onBadSource: () => {},
    fetchChunks: async (wants) => ({
      source: 'peer',
      chunks: await from.reader.readChunks(from.committedRoot, wants)
    })
  })
}

it('an ordinary file system lacks nothing, and nothing is left of the trial', NEEDS_LINUX, async () => {
  const dir = makeDir()
  expect(await findLacks(dir)).toEqual([])
  expect(fs.readdirSync(dir)).toEqual([])
})

it.each<[string, (name: string) => string]>([
  ['distinguish names that differ by case alone', (name) => name.toLowerCase()],
  ['distinguish names that differ by Unicode normalisation alone', (name) => name.normalize('NFD')],
  ['take names of 255 bytes', (name) => name.slice(0, 143)],
  ['take names with any character', (name) => name.replace(':', '_')]
])('a file system is found out that cannot %s', NEEDS_LINUX, async (lack, storedName) => {
  const { writeFileSync } = fs
  const write = vi.spyOn(fs, 'writeFileSync').mockImplementation((file, data) => {
    const { dir, base } = path.parse(String(file))
    writeFileSync(path.join(dir, storedName(base)), data)
  })
  onTestFinished(() => write.mockRestore())
  expect(await findLacks(makeDir())).toEqual([lack])
})

/** A file system that takes names for one which differ by case alone. */
function makeFoldingDir(skip: (note: string) => void): string {
  const dir = makeDir()
  if (!mountFoldingDisk(dir)) skip('needs root, FUSE and ntfs-3g')
  return dir
}

describe('a file system that folds case', () => {
  it('is found out', async ({ skip }) => {
    const lacks = await findLacks(makeFoldingDir(skip))
    expect(lacks.join()).toContain('distinguish names that differ by case alone')
  })

  it('is named when a copied state is not what was copied', async ({ skip }) => {
    const source = new Sandbox()
    cleanups.push(() => source.destroy())
    const from = await source.open()
    source.write('name', 'one')
    source.write('NAME', 'two')
    await from.commit((await from.scan()).root)

    const box = new Sandbox(makeFoldingDir(skip))
    cleanups.push(() => box.destroy())
    const store = await box.open()
    expect(store.shortcomings).toContain('differ by case alone')
    await expect(copyState(from, store)).rejects.toMatchObject({
      code: 'not-kept',
      message: expect.stringMatching(/name.*differ by case alone/i)
    })
    expect(store.committedRoot).not.toBe(from.committedRoot)
  })
})

it('a copy is read back, which finds a fault that the probe at the start has missed', async () => {
  const [source, box] = [new Sandbox(), new Sandbox()]
  cleanups.push(
    () => source.destroy(),
    () => box.destroy()
  )
  const [from, store] = [await source.open(), await box.open()]
  fs.symlinkSync('Target', source.path('link'))
  await from.commit((await from.scan()).root)
  const { symlinkSync } = fs
  const link = vi.spyOn(fs, 'symlinkSync').mockImplementation((_, file) => symlinkSync('target', file))
  onTestFinished(() => link.mockRestore())
  await expect(copyState(from, store)).rejects.toMatchObject({
    code: 'not-kept',
    message: expect.stringContaining('"link" is not what was copied')
  })
})

describe('an error that says that no space is left', () => {
  const canMount = canMountDisks()
  const takeAll = (dir: string, bytes: number): unknown => {
    try {
      for (let i = 0; ; i++) fs.writeFileSync(path.join(dir, `${i}`), Buffer.alloc(bytes))
    } catch (error) {
      return error
    }
  }

  it('is explained by what there is too little of', ({ skip }) => {
    if (!canMount) skip('needs root, to mount a file system')
    const full = makeDir()
    mountSmallDisk(full, 1)
    expect(explainNoRoom(takeAll(full, 100_000), full)).toMatch(/^the disk is full: make room on the file system of/)
    const fewFiles = makeDir()
    mountSmallDisk(fewFiles, 4, 50)
    expect(explainNoRoom(takeAll(fewFiles, 1), fewFiles)).toMatch(/^no inodes are left/)
  })

  it('is not taken for a full disk where much is free', () => {
    const quota = Object.assign(new Error('EDQUOT: disk quota exceeded, write'), { code: 'EDQUOT' })
    expect(explainNoRoom(new Error('a write failed', { cause: quota }), tmpdir())).toMatch(/^the disk quota is used up/)
  })
})
