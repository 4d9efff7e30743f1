import fs from 'node:fs'
import path from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type WrittenFile, writeParts } from '../../../../src/base/system/file-writes.ts'
import { BLOCK_BYTES, hashState } from '../../../../src/storage/state/index.ts'
import { OwnWrites } from '../../../../src/storage/state/scan/own-writes.ts'
import { trackFile } from '../../../../src/storage/state/scan/tracked.ts'
import { largeChanges } from '../../../../src/storage/state/tree/changes.ts'
import { blockCount, HASH_BYTES, makeFile } from '../../../../src/storage/state/tree/tree.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { DISK_DIR, makeBytes, Sandbox } from '../../../unit/storage/state/helpers.ts'

const FILE_BYTES = 16 * BLOCK_BYTES + 100
const RUNS = process.env.HP_LONG ? 2000 : 25

async function open() {
  const box = new Sandbox(DISK_DIR)
  onTestFinished(() => box.destroy())
  onTestFinished(() => void vi.restoreAllMocks())
  const store = await box.open()
  let seed = 0
  const write = async (offsets: number[], size = fs.statSync(box.path('db')).size): Promise<WrittenFile[]> => {
    const parts = offsets.map((offset) => ({ offset, bytes: makeBytes(64, ++seed) }))
    return [(await writeParts(box.stateDir, { name: 'db', size, parts })) as WrittenFile]
  }
  const writeOutside = (offset: number): void => {
    const fd = fs.openSync(box.path('db'), 'r+')
    fs.writeSync(fd, makeBytes(64, ++seed), 0, 64, offset)
    fs.closeSync(fd)
  }
  const scan = async (written: WrittenFile[]) => {
    const result = await store.scan(written)
    expect(result.root).toBe((await hashState(box.stateDir)).root)
    return result
  }
  box.write('db', makeBytes(FILE_BYTES, 0))
  await store.commit((await scan(await write([0]))).root)
  return { box, store, write, writeOutside, scan }
}

describe("a scan after the node's own writes", NEEDS_LINUX, () => {
  it('reads only their blocks, also when one ledger follows another immediately', async () => {
    const { store, write, scan } = await open()
    for (const block of [3, 9, 3])
      expect((await store.scan(await write([block * BLOCK_BYTES]))).hashedBytes).toBe(BLOCK_BYTES)
    expect((await scan(await write([BLOCK_BYTES - 1]))).hashedBytes).toBe(2 * BLOCK_BYTES)
    expect((await scan([])).hashedBytes).toBe(0)
  })

  it('hashes the old end and the hole of a file that grows, and the end of one that shrinks', async () => {
    const { write, scan } = await open()
    expect((await scan(await write([], 18 * BLOCK_BYTES + 1))).hashedBytes).toBe(2 * BLOCK_BYTES + 1)
    expect((await scan(await write([], 2 * BLOCK_BYTES + 7))).hashedBytes).toBe(7)
  })

  it('finds what anybody else has written before or after them', async () => {
    const { box, write, writeOutside, scan } = await open()
    writeOutside(5 * BLOCK_BYTES)
    await scan(await write([0]))
    const written = await write([0])
    // Within the same tick, this would be a write amid the node's own.
    await OwnWrites.of(written, box.metaDir)
    writeOutside(6 * BLOCK_BYTES)
    await scan(written)
  })

  it('finds the writes of an execution that was never scanned', async () => {
    const { write, scan } = await open()
    await write([5 * BLOCK_BYTES])
    await scan(await write([0]))
  })

  it('relies on no timestamp that another write could have got too', async () => {
    const { box, write } = await open()
    const written = await write([0])
    const [{ before, after }] = written as [WrittenFile]
    const last = trackFile(makeFile(false, FILE_BYTES, new Uint8Array(17 * HASH_BYTES)), before, 0)
    const writes = await OwnWrites.of(written, box.metaDir)
    expect(writes.partsOf('db', after, { ...last, trust: 'always' })).toEqual(written[0]?.parts)
    expect(writes.partsOf('db', after, { ...last, trust: 'never' })).toBeUndefined()
    expect(writes.isSettled('db', after)).toBe(true)
    // The file system's clock stands still, as a coarse one does.
    vi.spyOn(fs, 'lstatSync').mockReturnValue(after)
    expect((await OwnWrites.of(written, box.metaDir)).isSettled('db', after)).toBe(false)
  })

  it('mends a write that came amid them, once the state is in doubt', async () => {
    const { box, store, write, writeOutside } = await open()
    const [written] = (await write([0])) as [WrittenFile]
    writeOutside(5 * BLOCK_BYTES)
    const { root } = await store.scan([{ ...written, after: fs.statSync(box.path('db'), { bigint: true }) }])
    await store.commit(root)
    expect(await store.recover(root)).toBe('restored')
    expect((await hashState(box.stateDir)).root).toBe(root)
  })

  it('agrees with a full read after any mix of writes, commits and rollbacks', async () => {
    const { store, write, writeOutside, scan } = await open()
    const place = fc.nat(FILE_BYTES - 64)
    const ledger = fc.record({
      outside: fc.oneof({ arbitrary: fc.constant(null), weight: 3 }, place),
      offsets: fc.array(place, { maxLength: 5 }),
      size: fc.integer({ min: FILE_BYTES - 3 * BLOCK_BYTES, max: FILE_BYTES + 3 * BLOCK_BYTES }),
      isAgreed: fc.oneof({ arbitrary: fc.constant(true), weight: 3 }, fc.constant(false))
    })
    for (const { outside, offsets, size, isAgreed } of await fc.sample(ledger, { numRuns: RUNS, seed: 1 })) {
      if (outside !== null) writeOutside(outside)
      const { root } = await scan(await write(offsets, size))
      await (isAgreed ? store.commit(root) : store.rollback())
      expect((await hashState(store.snapshotDir)).root).toBe(store.committedRoot)
    }
  })
})

describe('a commit of a large file', () => {
  it('puts only the changed pages into the journal, which replays them', async () => {
    const { box, store, write } = await open()
    await store.close()
    const old = fs.readFileSync(box.path('db'))
    const reopened = await box.open()
    await write([10, 5 * BLOCK_BYTES + 8190, FILE_BYTES - 64])
    await reopened.commit((await reopened.scan()).root)
    expect(fs.statSync(path.join(box.metaDir, 'journal')).size).toBeLessThan(4 * 4096)
    fs.writeFileSync(path.join(reopened.snapshotDir, 'db'), old)
    await reopened.examine()
    expect(fs.readFileSync(path.join(reopened.snapshotDir, 'db')).equals(fs.readFileSync(box.path('db')))).toBe(true)
  })

  it('does not copy it after small writes into every block, even if some overlap', NEEDS_LINUX, async () => {
    const { store, write } = await open()
    const blocks = 160
    await store.commit((await store.scan(await write([], blocks * BLOCK_BYTES))).root)
    const inodeOf = () => fs.statSync(path.join(store.snapshotDir, 'db')).ino
    const before = inodeOf()
    const written = await write([40, ...Array.from({ length: blocks }, (_, index) => index * BLOCK_BYTES), 24, 100])
    await store.commit((await store.scan(written)).root)
    expect([inodeOf(), (await hashState(store.snapshotDir)).root]).toEqual([before, store.committedRoot])
    expect(fs.readdirSync(path.join(store.metaDir, 'scratch'))).toEqual([])
  })

  it('takes all changes since the last commit, and none that came after the scan', NEEDS_LINUX, async () => {
    const { store, write, writeOutside, scan } = await open()
    await scan(await write([3 * BLOCK_BYTES]))
    await store.commit((await scan(await write([0]))).root)
    expect((await hashState(store.snapshotDir)).root).toBe(store.committedRoot)
    const { root } = await scan(await write([0]))
    writeOutside(0)
    await expect(store.commit(root)).rejects.toThrow('changed after the state was scanned')
  })

  it('takes what somebody else has written during the scan', NEEDS_LINUX, async () => {
    const { store, write, writeOutside, scan } = await open()
    const written = await write([40, 0])
    const { partsOf } = OwnWrites.prototype
    vi.spyOn(OwnWrites.prototype, 'partsOf').mockImplementationOnce(function (this: OwnWrites, ...args) {
      writeOutside(5 * BLOCK_BYTES)
      return partsOf.apply(this, args)
    })
    await store.commit((await scan(written)).root)
    expect((await hashState(store.snapshotDir)).root).toBe(store.committedRoot)
  })

  it('copies it whole only if most of it has changed', () => {
    const size = 1000 * BLOCK_BYTES
    const withChanged = (blocks: number) =>
      makeFile(false, size, new Uint8Array(blockCount(size) * HASH_BYTES).fill(1, 0, blocks * HASH_BYTES))
    const isCopied = (blocks: number) =>
      largeChanges([{ kind: 'file', path: 'db', node: withChanged(blocks), base: withChanged(0) }]).length > 0
    expect([isCopied(400), isCopied(600)]).toEqual([false, true])
  })
})
