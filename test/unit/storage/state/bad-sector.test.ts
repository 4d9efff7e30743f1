import fs from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { Sandbox } from './helpers.ts'

/** Reading these files fails as where a sector of the disk is bad; another file in their place is sound. */
const bad = new Set<string>()
/** Inode numbers are reused immediately. */
const nameOf = ({ ino, birthtimeMs }: fs.Stats) => `${ino} ${birthtimeMs}`

describe('a file that the disk cannot read', () => {
  let box: Sandbox
  beforeEach(async () => {
    box = new Sandbox()
    const store = await box.open()
    for (const name of ['a', 'b']) box.write(name, `content of ${name}`)
    await store.commit((await store.scan()).root)
    await store.close()
    const read = fs.readSync
    vi.spyOn(fs, 'readSync').mockImplementation(((fd: number, ...rest: [Buffer, number, number, number]) => {
      if (bad.has(nameOf(fs.fstatSync(fd)))) throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
      return read(fd, ...rest)
    }) as typeof read)
  })
  afterEach(async () => {
    bad.clear()
    vi.restoreAllMocks()
    await box.destroy()
  })

  const spoil = (dir: string, name = 'a') => bad.add(nameOf(fs.statSync(path.join(dir, name))))
  /** As after a restart of the machine: all files are read again. */
  const forget = () => fs.rmSync(path.join(box.metaDir, 'index'), { force: true })

  it('is restored from the snapshot when it is in the state directory', async () => {
    forget()
    spoil(box.stateDir)
    const store = await box.open()
    expect(await store.examine()).toBeNull()
    expect(await store.recover(store.committedRoot)).toBe('restored')
    expect(box.read('a')).toBe('content of a')
    expect((await store.scan()).changed).toBe(false)
  })

  it('is made good from the state directory when it is in the snapshot', async () => {
    forget()
    spoil(path.join(box.metaDir, 'snapshot'))
    const store = await box.open()
    expect(store.isIntact).toBe(false)
    const { root } = await store.scan()
    expect(await store.recover(root)).toBe('restored')
    expect(store.committedRoot).toBe(root)
    box.write('a', 'changed')
    await store.rollback()
    expect(box.read('a')).toBe('content of a')
  })

  it('is damage of the snapshot when it is found on the way back to it', async () => {
    const store = await box.open()
    const { committedRoot } = store
    spoil(store.snapshotDir)
    box.write('a', 'changed')
    await expect(store.rollback()).rejects.toMatchObject({ code: 'snapshot-damaged' })
    expect(await store.recover(committedRoot)).toBe('unknown')
    expect(store.isIntact).toBe(false)
  })

  it('does not keep the state from being opened when it is the journal of the snapshot', async () => {
    spoil(box.metaDir, 'journal')
    const store = await box.open()
    const { committedRoot } = store
    expect(await store.recover(committedRoot)).not.toBe('unknown')
    expect(store.isIntact).toBe(true)
    box.write('a', 'changed')
    await store.commit((await store.scan()).root)
    await store.close()
    expect((await box.open()).committedRoot).not.toBe(committedRoot)
  })
})
