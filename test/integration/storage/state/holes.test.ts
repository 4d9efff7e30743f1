import fs from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { hashState } from '../../../../src/storage/state/index.ts'
import { makeBytes, Sandbox } from '../../../unit/storage/state/helpers.ts'

const MIB = 1024 * 1024
const SIZE = 100 * MIB + 4321

const usedBytes = (file: string) => fs.statSync(file).blocks * 512

/** As a database makes it: pages here and there in a large file. */
function makeSparse(file: string): void {
  const fd = fs.openSync(file, 'w')
  fs.writeSync(fd, makeBytes(9 * MIB, 1))
  fs.writeSync(fd, makeBytes(5000, 2), 0, 5000, 50 * MIB + 4000)
  fs.ftruncateSync(fd, SIZE)
  fs.closeSync(fd)
}

it('leaves the holes of files in every copy', async ({ skip }) => {
  const box = new Sandbox()
  try {
    const store = await box.open()
    const file = box.path('db')
    makeSparse(file)
    if (usedBytes(file) > 20 * MIB) skip('a file system without holes')
    fs.linkSync(file, box.path('link'))
    const { root } = await store.scan()
    expect(fs.statSync(file).nlink).toBe(1)
    await store.commit(root)
    const copies = [file, box.path('link'), path.join(store.snapshotDir, 'db'), path.join(store.snapshotDir, 'link')]
    for (const copy of copies) expect(usedBytes(copy), copy).toBeLessThan(20 * MIB)
    expect((await hashState(store.snapshotDir)).root).toBe(root)

    // Somebody's view of the snapshot is left as it is, so the changed file becomes one of its own.
    const view = path.join(box.dir, 'view')
    fs.linkSync(path.join(store.snapshotDir, 'db'), view)
    const fd = fs.openSync(file, 'r+')
    fs.writeSync(fd, 'changed', 70 * MIB)
    fs.closeSync(fd)
    const next = (await store.scan()).root
    await store.commit(next)
    expect(fs.statSync(view).nlink).toBe(1)
    expect(usedBytes(path.join(store.snapshotDir, 'db'))).toBeLessThan(20 * MIB)
    expect((await hashState(store.snapshotDir)).root).toBe(next)
  } finally {
    await box.destroy()
  }
}, 120_000)
