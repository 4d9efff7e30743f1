import fs from 'node:fs'
import path from 'node:path'
import { isMainThread } from 'node:worker_threads'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { ENTRIES_MAX } from '../../../../src/base/util/set-aside.ts'
import type { StateStore } from '../../../../src/storage/state/index.ts'
import { needs } from '../../../helpers/needs.ts'
import { listTree, makeBytes, Sandbox } from '../../../unit/storage/state/helpers.ts'

/** Any user but root, for whom permissions mean nothing. */
const NOBODY = 65_534
const isRoot = process.getuid?.() === 0
const canChange = !isRoot || isMainThread

describe('permissions that a program took away from its own files', {
  ...needs('the main thread, where root can become another user', canChange),
  timeout: 60_000
}, () => {
  let box: Sandbox
  let store: StateStore
  let root: string
  let before: Record<string, string>

  beforeEach(async () => {
    if (isRoot) {
      process.setegid?.(NOBODY)
      process.seteuid?.(NOBODY)
    }
    box = new Sandbox()
    store = await box.open()
    box.write('dir/deep/file', 'content')
    box.write('dir/large', makeBytes(200_000, 1))
    root = (await store.scan()).root
    await store.commit(root)
    before = listTree(box.stateDir)
  })
  afterEach(async () => {
    await box.destroy()
    if (isRoot) {
      process.seteuid?.(0)
      process.setegid?.(0)
    }
  })

  const modes = [0o644, 0o444, 0o100, 0o300, 0o500, 0o000]

  it.each(modes)('rolls back over new and old directories of mode %o', async (mode) => {
    box.write('new/deep/file', 'new')
    box.write('new/file', 'new')
    box.write('dir/deep/file', 'other')
    for (const dir of ['new/deep', 'new', 'dir/deep', 'dir', '']) fs.chmodSync(box.path(dir), mode)
    expect(await store.rollback()).toBe(root)
    expect(listTree(box.stateDir)).toEqual(before)
  })

  it.each(modes)('names the state of directories and files of mode %o', async (mode) => {
    for (const entry of ['dir/deep/file', 'dir/large', 'dir/deep', 'dir', ''])
      fs.chmodSync(box.path(entry), mode & 0o677)
    expect((await store.scan()).root).toBe(root)
  })

  it.each(modes)('gives files of their own to the names of a file of mode %o', async (mode) => {
    fs.linkSync(box.path('dir/large'), box.path('twin'))
    fs.chmodSync(box.path('twin'), mode & 0o677)
    await store.scan()
    expect(listTree(box.stateDir)).toEqual({ ...before, twin: before['dir/large'] })
  })

  it.each(modes)('reads a snapshot whose directories and files got mode %o', async (mode) => {
    for (const entry of ['dir/deep/file', 'dir/large', 'dir/deep', 'dir', '']) {
      fs.chmodSync(path.join(store.snapshotDir, entry), mode & 0o677)
    }
    await store.close()
    store = await box.open()
    expect(await store.recover(root)).not.toBe('unknown')
    expect(listTree(store.snapshotDir)).toEqual(before)
  })
})

describe("a folder of root's in the state", needs('root, to become another user', isRoot && isMainThread), () => {
  const become = (id: number) => {
    process.seteuid?.(0)
    process.setegid?.(id)
    process.seteuid?.(id)
  }

  it.each(['new', 'dir/new', 'dir/file'])('is set aside at %s, however often it comes back', async (name) => {
    become(NOBODY)
    const box = new Sandbox()
    try {
      for (const file of ['a', 'dir/file', 'dir/deep/b']) box.write(file, file)
      const store = await box.open({ isGuarded: true })
      const { root } = await store.scan()
      await store.commit(root)
      const before = listTree(box.stateDir)
      for (let round = 0; round < ENTRIES_MAX + 2; round++) {
        become(0)
        fs.rmSync(box.path(name), { force: true })
        for (const folder of [name, `${name}-too`]) box.write(`${folder}/data`, 'imported')
        become(NOBODY)
        expect(await store.undoOutsideChanges(root)).toBe(true)
        expect(listTree(box.stateDir)).toEqual(before)
        expect(await store.undoOutsideChanges(root)).toBe(false)
      }
      const kept = Object.keys(listTree(path.join(box.dir, 'set-aside')))
      expect(kept.filter((file) => file.endsWith('/data'))).toHaveLength(2 * (ENTRIES_MAX + 2))
    } finally {
      become(0)
      await box.destroy()
    }
  })
})
