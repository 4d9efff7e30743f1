import fs from 'node:fs'
import path from 'node:path'
import * as fc from 'fast-check'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Hash } from '../../../../src/base/model/index.ts'
import type { WrittenFile } from '../../../../src/base/system/file-writes.ts'
import type { StateStore } from '../../../../src/storage/state/index.ts'
import { IS_LONG } from '../../../helpers/long.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'

/** What each journal held at its last sync, by inode. */
const durable = new Map<number, Buffer>()
// The journal takes hold of this function when it is loaded.
const fdatasync = vi.spyOn(fs, 'fdatasync').mockImplementation((fd, done) => {
  const { ino, size } = fs.fstatSync(fd)
  const bytes = Buffer.alloc(size)
  fs.readSync(fd, bytes, 0, size, 0)
  durable.set(ino, bytes)
  done(null)
})
vi.mock('../../../../src/storage/state/disk/files.ts', { spy: true })
const { syncPaths } = await import('../../../../src/storage/state/disk/files.ts')
const { BLOCK_BYTES, hashState, Replica } = await import('../../../../src/storage/state/index.ts')
const { blockHash, findNode } = await import('../../../../src/storage/state/tree/tree.ts')
const { BlockSource } = await import('../../../../src/storage/state/snapshot/source.ts')
const { TreeWriter } = await import('../../../../src/storage/state/snapshot/writer.ts')
const { writeParts } = await import('../../../../src/base/system/file-writes.ts')
const { DISK_DIR, listTree, log, makeBytes, quickDir, Sandbox } = await import('../../../unit/storage/state/helpers.ts')
const { mutate, mutation } = await import('../../../unit/storage/state/model.ts')

const { signal } = new AbortController()
const failure = (code: string) => Object.assign(new Error(code), { code })

afterEach(() => void vi.useRealTimers())

class Machine extends Sandbox {
  readonly journal = path.join(this.metaDir, 'journal')
  store!: StateStore
  #cuts = 0

  /** The snapshot follows only when a test says so. */
  static async start(base = quickDir(2 ** 28)): Promise<Machine> {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'], shouldAdvanceTime: false })
    const machine = new Machine(base)
    onTestFinished(() => machine.destroy())
    machine.store = await machine.open()
    return machine
  }

  async execute(files: Record<string, string | Uint8Array> = {}, written: WrittenFile[] = []): Promise<Hash> {
    for (const [name, content] of Object.entries(files)) this.write(name, content)
    const { root } = await this.store.scan(written)
    await this.store.preserve()
    return root
  }

  async agree(files: Record<string, string | Uint8Array> = {}, written: WrittenFile[] = []): Promise<Hash> {
    const root = await this.execute(files, written)
    await this.store.commit(root)
    return root
  }

  /** Opens what a power cut may leave: no state directory, and of the journal only what was synced. */
  async cutPower(): Promise<StateStore> {
    const metaDir = path.join(this.dir, `hist${++this.#cuts}`)
    fs.cpSync(this.metaDir, metaDir, { recursive: true, verbatimSymlinks: true })
    const [now, synced] = [fs.readFileSync(this.journal), durable.get(fs.statSync(this.journal).ino)]
    // A new journal has a header of its own, and may have the inode of an old one.
    if (synced?.compare(now, 0, 40, 0, 40) === 0) fs.writeFileSync(path.join(metaDir, 'journal'), synced)
    return await this.open({ metaDir, stateDir: path.join(this.dir, `state${this.#cuts}`) })
  }

  async expectAfterCut(root: Hash): Promise<void> {
    const store = await this.cutPower()
    expect(store.isIntact).toBe(true)
    expect(await store.recover(root)).not.toBe('unknown')
    expect(store.committedRoot).toBe(root)
    for (const dir of [store.stateDir, store.snapshotDir]) expect((await hashState(dir)).root).toBe(root)
    await store.close()
  }
}

describe('a ledger’s state', () => {
  it('costs one sync, and a journal that grows by the bytes that changed', async () => {
    const machine = await Machine.start()
    const [small, large] = [makeBytes(60_000, 1), makeBytes(20 * BLOCK_BYTES, 2)]
    await machine.agree({ small, large })
    const before = fs.statSync(machine.journal).size
    for (const sync of [vi.mocked(syncPaths), fdatasync]) sync.mockClear()
    for (let ledger = 1; ledger <= 10; ledger++) {
      for (const bytes of [small, large]) bytes.write(`balance ${ledger}`, 5000 * ledger)
      await machine.agree({ small, large })
    }
    expect([vi.mocked(syncPaths).mock.calls.length, fdatasync.mock.calls.length]).toEqual([0, 10])
    expect(fs.statSync(machine.journal).size - before).toBeLessThan(10 * 700)
  })

  it('reaches the snapshot once for many ledgers, when they pause or after a second', async () => {
    const machine = await Machine.start()
    const { store } = machine
    const apply = vi.spyOn(TreeWriter.prototype, 'apply')
    onTestFinished(() => apply.mockRestore())
    await machine.agree({ gone: 'soon' })
    fs.rmSync(machine.path('gone'))
    for (let count = 0; count < 10; count++) await machine.agree({ count: String(count) })
    expect(listTree(store.snapshotDir)).toEqual({})
    vi.advanceTimersByTime(200)
    await store.scan()
    expect(listTree(store.snapshotDir)).toEqual({ count: 'file - 9' })
    expect(apply).toHaveBeenCalledTimes(2)
    for (let count = 0; count < 7; count++) {
      await machine.agree({ count: String(count) })
      vi.advanceTimersByTime(190)
    }
    expect(listTree(store.snapshotDir)).toEqual({ count: 'file - 5' })
  })

  it('comes back after a power cut, agreed or not, whatever was written, served or rolled back before', async () => {
    const step = fc.record({
      changes: fc.array(mutation, { maxLength: 4 }),
      // Changes of one file meet more often than the random ones do.
      size: fc.constantFrom(0, 1000, 70_000, 70_001, 140_000),
      offset: fc.nat(140_000),
      end: fc.constantFrom('commit', 'commit', 'commit', 'write back', 'rollback', 'cut'),
      isRead: fc.boolean()
    })
    for (const steps of await fc.sample(fc.array(step, { minLength: 12, maxLength: 12 }), {
      numRuns: IS_LONG ? 200 : 4,
      seed: 1
    })) {
      const machine = await Machine.start()
      const { store } = machine
      const replica = new Replica(store, { name: 'test', isWritable: false, log })
      let agreed = await machine.agree({ db: makeBytes(100_000, 1) })
      for (const { changes, size, offset, end, isRead } of steps) {
        for (const change of changes) mutate(machine.stateDir, change)
        fs.truncateSync(machine.path('db'), size)
        const fd = fs.openSync(machine.path('db'), 'r+')
        fs.writeSync(fd, makeBytes(offset % 3000, offset), 0, undefined, offset)
        fs.closeSync(fd)
        const root = await machine.execute()
        if (end === 'cut') await machine.expectAfterCut(root)
        if (end !== 'rollback') agreed = root
        await (end === 'rollback' ? store.rollback() : store.commit(root))
        if (end === 'write back') await store.writeBack()
        if (end === 'write back' || end === 'rollback') expect((await hashState(store.snapshotDir)).root).toBe(agreed)
        if (!isRead) continue
        expect(await replica.update(store.committedTree, signal)).toBe(true)
        expect((await hashState(replica.stateDir)).root).toBe(agreed)
      }
      await machine.expectAfterCut(agreed)
      await machine.destroy()
    }
  }, 600_000)

  it('is only preserved after a power cut that loses its commit, and can still be rolled back', async () => {
    const machine = await Machine.start()
    const first = await machine.agree({ a: 'first' })
    const second = await machine.agree({ a: 'second' })
    const store = await machine.cutPower()
    expect([store.committedRoot, store.preservedRoot]).toEqual([first, second])
    expect(await store.examine(second)).toBe(second)
    expect(await store.rollback()).toBe(first)
    expect([listTree(store.stateDir), store.preservedRoot]).toEqual([{ a: 'file - first' }, undefined])
  })

  it('comes back with the commit before it, also if it changes nothing', async () => {
    const machine = await Machine.start()
    const root = await machine.agree({ a: 'first' })
    await machine.execute()
    const store = await machine.cutPower()
    expect([store.committedRoot, await store.examine(root)]).toEqual([root, root])
  })

  it('does not reach the snapshot before its commit is durable', async () => {
    const machine = await Machine.start()
    const root = await machine.agree({ a: 'first' })
    await machine.store.writeBack()
    const store = await machine.cutPower()
    expect([store.committedRoot, store.isIntact]).toEqual([root, true])
  })

  it('outlives a stop and a power cut if it is too large for the journal', async () => {
    const machine = await Machine.start()
    await machine.agree({ a: 'first' })
    const root = await machine.execute({ large: makeBytes(9_000_000, 1) })
    await machine.store.close()
    await machine.expectAfterCut(root)
  })

  it('is preserved again if its prepared file is gone at the next start', async () => {
    const machine = await Machine.start()
    await machine.agree({ large: 'small so far' })
    const root = await machine.execute({ large: makeBytes(9 * 2 ** 20, 1) })
    await machine.store.close()
    fs.rmSync(path.join(machine.metaDir, 'scratch'), { recursive: true })
    machine.store = await machine.open()
    await machine.agree()
    expect((await hashState(machine.store.snapshotDir)).root).toBe(root)
  })

  it('is whole if the node’s own writes overlap, or put back what was there', NEEDS_LINUX, async () => {
    const machine = await Machine.start(DISK_DIR)
    vi.useRealTimers()
    const db = makeBytes(3 * BLOCK_BYTES, 1)
    const write = async (...parts: { offset: number; bytes: Uint8Array }[]) => {
      const written = await writeParts(machine.stateDir, { name: 'db', size: db.length, parts })
      return await machine.agree({}, [written as WrittenFile])
    }
    machine.write('db', db)
    await write()
    const offset = BLOCK_BYTES - 2000
    await write({ offset, bytes: makeBytes(4096, 2) })
    await write({ offset, bytes: db.subarray(offset, offset + 4096) })
    await machine.expectAfterCut(
      await write({ offset: 9, bytes: makeBytes(99, 3) }, { offset: 0, bytes: db.subarray(0, 50) })
    )
  })

  it('is not committed if somebody has changed its files since', async () => {
    const machine = await Machine.start()
    const root = await machine.execute({ a: 'first' })
    machine.write('a', 'another')
    await expect(machine.store.commit(root)).rejects.toMatchObject({ code: 'changing' })
  })
})

describe('a snapshot that lags', () => {
  it('serves each root that a peer has asked for, whatever is committed next', async () => {
    const machine = await Machine.start()
    const { store } = machine
    await machine.agree({ a: 'zero' })
    const readerOf = async (content: string) => {
      const root = await machine.agree({ a: content })
      await store.reader.readRootChunk()
      const node = findNode(store.committedTree, 'a')
      const hash = node?.kind === 'file' ? blockHash(node, 0) : ''
      const want = { path: 'a', level: 0, index: 0, hash, bytes: content.length }
      return async () => String((await store.reader.readChunks(root, [want]))[0])
    }
    const readFirst = await readerOf('first')
    await machine.agree({ a: 'second' })
    const readThird = await readerOf('third')
    expect([await readThird(), await readFirst(), store.isIntact]).toEqual(['third', 'first', true])
  })

  it('is not needed by a replica, which takes the changed bytes', async () => {
    const machine = await Machine.start()
    const { store } = machine
    const replica = new Replica(store, { name: 'test', isWritable: false, log })
    for (const a of ['first', 'second']) await machine.agree({ a })
    await replica.update(store.committedTree, signal)
    const read = vi.spyOn(BlockSource.prototype, 'read')
    onTestFinished(() => read.mockRestore())
    await machine.agree({ a: 'third' })
    await machine.execute({ b: 'attested' })
    read.mockClear()
    expect(await replica.update(store.scannedTree ?? store.committedTree, signal)).toBe(true)
    expect(listTree(replica.stateDir)).toEqual(listTree(machine.stateDir))
    expect([read.mock.calls.length, listTree(store.snapshotDir)]).toEqual([0, { a: 'file - second' }])
  })

  it('takes only the commits that it lacks at the next start', async () => {
    const machine = await Machine.start()
    for (const name of ['a', 'b', 'c']) await machine.agree({ [name]: 'first' })
    await machine.store.writeBack()
    const root = await machine.agree({ d: 'first' })
    await machine.execute()
    const apply = vi.spyOn(TreeWriter.prototype, 'apply')
    onTestFinished(() => apply.mockRestore())
    expect((await machine.cutPower()).committedRoot).toBe(root)
    expect(apply.mock.calls).toMatchObject([[{ path: 'd' }], [{ kind: 'block' }]])
  })

  it('notices a file that was altered before its changes were written', async () => {
    const machine = await Machine.start()
    const { store } = machine
    await machine.agree({ a: 'one and two' })
    await store.writeBack()
    await machine.agree({ a: 'one and six' })
    fs.rmSync(path.join(store.snapshotDir, 'a'))
    await store.writeBack()
    expect(store.isIntact).toBe(false)
    await store.rollback()
    expect(listTree(store.snapshotDir)).toEqual({ a: 'file - one and six' })
  })

  it.each([0, 1, 2, 3])('loses nothing if the disk is full at step %d of its write-back', async (steps) => {
    const machine = await Machine.start()
    const { store } = machine
    await machine.agree({ a: 'first', b: 'first' })
    const root = await machine.agree({ a: 'second' })
    const { apply } = TreeWriter.prototype
    let left = steps
    const spy = vi.spyOn(TreeWriter.prototype, 'apply').mockImplementation(function (this: never, operation) {
      return left-- === 0 ? Promise.reject(failure('ENOSPC')) : apply.call(this, operation)
    })
    onTestFinished(() => spy.mockRestore())
    await expect(store.writeBack()).rejects.toMatchObject({ code: 'disk-full' })
    expect([store.committedRoot, store.isIntact]).toEqual([root, false])
    await machine.expectAfterCut(root)
    await machine.expectAfterCut(await machine.agree({ b: 'third' }))
  })
})

it('writes a commit mark again that a failed sync has lost', async () => {
  const machine = await Machine.start()
  await machine.execute({ a: 'first' })
  const { size } = fs.statSync(machine.journal)
  const root = await machine.agree()
  fdatasync.mockImplementationOnce((fd, done) => {
    fs.writeSync(fd, Buffer.alloc(20), 0, 20, size)
    done(failure('EIO'))
  })
  await expect(machine.execute({ a: 'second' })).rejects.toThrow('EIO')
  const next = await machine.execute()
  const store = await machine.cutPower()
  expect([store.committedRoot, store.preservedRoot]).toEqual([root, next])
})
