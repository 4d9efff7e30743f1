import fs from 'node:fs'
import path from 'node:path'
import { expect, it, vi } from 'vitest'

/** Called while a large file is copied beside the snapshot. */
let onCopy: (() => Promise<unknown>) | undefined
vi.mock('../../../../src/storage/state/disk/copy-file.ts', async (original) => {
  const real = (await original()) as typeof import('../../../../src/storage/state/disk/copy-file.ts')
  return {
    copyFile: async (source: string, copy: string) => {
      await real.copyFile(source, copy)
      await onCopy?.()
    }
  }
})
const { StateStore } = await import('../../../../src/storage/state/store.ts')
const { log, makeBytes, readBlock, Sandbox } = await import('./helpers.ts')

it('carries no older change out after a large file that was committed while a peer met damage', async () => {
  const box = new Sandbox()
  try {
    const store = await box.open()
    for (const name of ['large', 'small', 'served']) box.write(name, 'first')
    await store.commit((await store.scan()).root)
    const small = fs.readFileSync(path.join(store.snapshotDir, 'small'))

    box.write('large', makeBytes(9_000_000, 1))
    box.write('small', 'second')
    const { root } = await store.scan()
    const served = path.join(store.snapshotDir, 'served')
    onCopy = vi.fn(async () => {
      fs.writeFileSync(served, 'FIRST')
      expect(await readBlock(store, 'served', 0)).toBeUndefined()
      fs.writeFileSync(served, 'first')
    })
    await store.commit(root)
    expect(onCopy).toHaveResolved()

    // The power fails before the small file of the snapshot is on the disk.
    const meta = path.join(box.dir, 'crashed')
    fs.cpSync(box.metaDir, meta, { recursive: true })
    fs.writeFileSync(path.join(meta, 'snapshot/small'), small)
    const reopened = await StateStore.open({ stateDir: path.join(box.dir, 'other'), metaDir: meta, log })
    expect(reopened.committedRoot).toBe(root)
    await reopened.close()
  } finally {
    await box.destroy()
  }
}, 60_000)
