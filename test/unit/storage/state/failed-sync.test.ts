import fs from 'node:fs'
import path from 'node:path'
import { expect, it, vi } from 'vitest'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'

/** Called before files are synced. */
let onSync: ((dir: string, paths: ReadonlySet<string>) => void) | undefined
/** Called after a small file was replaced. */
let onReplaced: ((file: string) => void) | undefined
vi.mock('../../../../src/storage/state/disk/files.ts', async (original) => {
  const real = (await original()) as typeof import('../../../../src/storage/state/disk/files.ts')
  return {
    ...real,
    syncPaths: async (dir: string, paths: ReadonlySet<string>, max?: number) => {
      onSync?.(dir, paths)
      await real.syncPaths(dir, paths, max)
    }
  }
})
vi.mock('../../../../src/base/util/durable-file.ts', async (original) => {
  const real = (await original()) as typeof import('../../../../src/base/util/durable-file.ts')
  return {
    ...real,
    replaceFile: async (...[file, ...rest]: Parameters<typeof real.replaceFile>) => {
      await real.replaceFile(file, ...rest)
      onReplaced?.(file)
    }
  }
})
// The journal takes hold of this function when it is loaded.
const fdatasync = vi.spyOn(fs, 'fdatasync')
const { StagingArea } = await import('../../../../src/storage/state/snapshot/staging.ts')
const { ChunkPack } = await import('../../../../src/storage/state/snapshot/pack.ts')
const { hashFile } = await import('../../../../src/storage/state/scan/hash-file.ts')
const { SnapshotJournal } = await import('../../../../src/storage/state/snapshot/journal.ts')
const { Pacer } = await import('../../../../src/base/util/pacer.ts')
const { makeBytes, Sandbox } = await import('./helpers.ts')

/** The system drops what it could not write, says so once, and then takes the files for written. */
function failOnce(isMeant: (dir: string) => boolean, lose: () => void): void {
  onSync = (dir) => {
    if (!isMeant(dir)) return
    onSync = undefined
    lose()
    throw Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO' })
  }
}

it('keeps the journal of the snapshot until what a sync could not write is written again', async () => {
  const box = new Sandbox()
  try {
    const store = await box.open()
    for (const file of ['a', 'b']) box.write(file, 'first')
    await store.commit((await store.scan()).root)
    const a = path.join(store.snapshotDir, 'a')
    failOnce(
      (dir) => dir === store.snapshotDir,
      () => fs.writeFileSync(a, 'lost!')
    )
    box.write('large', makeBytes(9_000_000, 1))
    const { committedRoot } = store
    await expect(store.commit((await store.scan()).root)).rejects.toThrow('EIO')
    expect(onSync).toBeUndefined()
    await store.close()
    expect(fs.readFileSync(a, 'utf8')).toBe('first')

    const reopened = await box.open()
    expect(reopened.committedRoot).toBe(committedRoot)
    await reopened.rollback()
    expect(box.read('a')).toBe('first')
  } finally {
    onSync = undefined
    await box.destroy()
  }
}, 60_000)

it('writes to the journal that a restart finds, also when replacing the last one failed in the end', async () => {
  const box = new Sandbox()
  try {
    const store = await box.open()
    box.write('a', 'first')
    await store.commit((await store.scan()).root)
    onReplaced = (file) => {
      if (path.basename(file) !== 'journal') return
      onReplaced = undefined
      throw Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' })
    }
    box.write('large', makeBytes(9_000_000, 1))
    await expect(store.commit((await store.scan()).root)).rejects.toThrow('EMFILE')
    expect(onReplaced).toBeUndefined()
    fs.rmSync(box.path('large'))
    box.write('a', 'second')
    const { root } = await store.scan()
    await store.commit(root)

    // As a crash leaves it that comes before the change is made.
    const metaDir = path.join(box.dir, 'crashed')
    fs.cpSync(box.metaDir, metaDir, { recursive: true, preserveTimestamps: true })
    fs.writeFileSync(path.join(metaDir, path.relative(box.metaDir, store.snapshotDir), 'a'), 'first')
    const reopened = await box.open({ metaDir })
    expect(reopened.committedRoot).toBe(root)
    await reopened.rollback()
    expect(box.read('a')).toBe('second')
  } finally {
    onReplaced = undefined
    await box.destroy()
  }
}, 60_000)

it('fetches a file again that a sync could not write', async () => {
  const box = new Sandbox()
  try {
    box.write('whole', makeBytes(100_000, 1))
    const { node } = await hashFile(box.path('whole'), 'whole', new Pacer())
    const { signal } = new AbortController()
    const staging = await StagingArea.open(box.metaDir, signal)
    const file = staging.claim('a', node, false)
    const bytes = fs.readFileSync(box.path('whole'))
    await staging.write(file, 0, [bytes.subarray(0, 65_536), bytes.subarray(65_536)])
    failOnce(
      (dir) => dir === staging.dir,
      () => {}
    )
    await expect(staging.finish([file])).rejects.toThrow('EIO')
    await staging.close()
    expect((await StagingArea.open(box.metaDir, signal)).found).toEqual([])
  } finally {
    onSync = undefined
    await box.destroy()
  }
})

it(
  'keeps no fetched chunks that the disk cannot read, so that the next copy goes on without them',
  NEEDS_LINUX,
  async () => {
    const box = new Sandbox()
    const file = path.join(box.dir, 'chunks')
    const countOpen = () => fs.readdirSync('/proc/self/fd').length
    try {
      const pack = await ChunkPack.open(file)
      await pack.put('00'.repeat(32), makeBytes(100, 1))
      pack.close()
      const before = countOpen()
      const read = vi.spyOn(fs, 'readSync').mockImplementation(() => {
        throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
      })
      await expect(ChunkPack.open(file)).rejects.toThrow('EIO')
      expect(countOpen()).toBe(before)
      const next = await ChunkPack.open(file)
      expect(next.has('00'.repeat(32))).toBe(false)
      next.close()
      expect(read).toHaveBeenCalledTimes(1)
    } finally {
      vi.restoreAllMocks()
      await box.destroy()
    }
  }
)

it('fetches a file again that the disk cannot read, and goes on with the others', async () => {
  const box = new Sandbox()
  try {
    const { signal } = new AbortController()
    const staging = await StagingArea.open(box.metaDir, signal)
    const names = ['a', 'b'].map((digit) => `${digit.repeat(32)}.${digit.repeat(16)}`)
    for (const name of names) fs.writeFileSync(path.join(staging.dir, name), name)
    await staging.close()
    vi.spyOn(fs, 'readSync').mockImplementationOnce(() => {
      throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
    })
    const next = await StagingArea.open(box.metaDir, signal)
    expect(next.found).toMatchObject([{ name: names[1] }])
    expect(fs.readdirSync(next.dir)).toEqual([names[1]])
    await next.close()
  } finally {
    vi.restoreAllMocks()
    await box.destroy()
  }
})

it('changes the snapshot only once its journal is on disk', async () => {
  const box = new Sandbox()
  try {
    const store = await box.open()
    box.write('a', 'first')
    await store.commit((await store.scan()).root)
    box.write('a', 'second')
    const { root } = await store.scan()
    const readSnapshot = () => fs.readFileSync(path.join(store.snapshotDir, 'a'), 'utf8')
    const seenAtSync: string[] = []
    fdatasync.mockImplementationOnce((_, done) => {
      seenAtSync.push(readSnapshot())
      done(null)
    })
    await store.commit(root)
    expect(seenAtSync).toEqual(['first'])
    expect(readSnapshot()).toBe('second')
  } finally {
    fdatasync.mockReset()
    await box.destroy()
  }
})

it('does not take a journal for lost when its sync fails at a start', async () => {
  const box = new Sandbox()
  const file = path.join(box.dir, 'journal')
  try {
    const journal = await SnapshotJournal.create(file, '00'.repeat(32))
    await journal.append({ kind: 'remove', path: 'a' })
    await journal.commit('11'.repeat(32))
    journal.close()
    fdatasync.mockImplementationOnce((_, done) => done(Object.assign(new Error('EIO'), { code: 'EIO' })))
    await expect(SnapshotJournal.open(file)).rejects.toThrow(/opening the state journal/)
    const found = await SnapshotJournal.open(file)
    expect(found?.root).toBe('11'.repeat(32))
    found?.close()
  } finally {
    await box.destroy()
  }
})
