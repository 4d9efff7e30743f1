import fs from 'node:fs'
import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { BLOCK_PAGES, blake3, PAGE_BYTES, PAGE_VALUES_BYTES, PageHasher } from '../../../../src/base/crypto/index.ts'
import { type WrittenFile, writeParts } from '../../../../src/base/system/file-writes.ts'
import { BLOCK_BYTES } from '../../../../src/storage/state/index.ts'
import { PageHashes } from '../../../../src/storage/state/scan/page-hashes.ts'
import { SnapshotFiles } from '../../../../src/storage/state/snapshot/snapshot-files.ts'
import { EMPTY_DIR } from '../../../../src/storage/state/tree/tree.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { DISK_DIR, makeBytes, Sandbox } from '../../../unit/storage/state/helpers.ts'
import { naiveRoot } from '../../../unit/storage/state/naive-root.ts'

const BLOCKS = 6
const FILE_BYTES = BLOCKS * BLOCK_BYTES + PAGE_BYTES
const RUNS = process.env.HP_LONG ? 5000 : 150

type Place = [offset: number, length: number]
const page = (number: number): Place => [number * PAGE_BYTES, PAGE_BYTES]

async function open() {
  const box = new Sandbox(DISK_DIR)
  onTestFinished(() => box.destroy())
  const store = await box.open()
  let seed = 0
  const write = async (places: Place[], size = FILE_BYTES) => {
    const old = fs.readFileSync(box.path('db'))
    const parts = places.map(([offset, length]) => {
      const bytes = makeBytes(length, ++seed)
      // As in a database, most writes change only a few bytes.
      const kept = seed % 3 === 0 ? 0 : length - (seed % 5)
      bytes.set(old.subarray(offset + (seed % 2), offset + Math.max(0, kept)), Math.min(length, seed % 2))
      return { offset, bytes }
    })
    return (await writeParts(box.stateDir, { name: 'db', size, parts })) as WrittenFile
  }
  const scan = async (places: Place[], size?: number) => {
    const written = await write(places, size)
    const result = await store.scan([written])
    // The next execution reuses this memory.
    for (const { bytes } of written.parts) bytes.fill(0xee)
    expect(result.root).toBe(naiveRoot(box.stateDir))
    return result
  }
  box.write('db', makeBytes(FILE_BYTES, 0))
  await store.commit((await scan([page(0)])).root)
  return { box, store, write, scan }
}

it("the hashes of pages give the native library's hash of their block", () => {
  const hasher = new PageHasher()
  const values = new Uint8Array(PAGE_VALUES_BYTES)
  const filled = [0, 0x80, 0xff].map((byte) => Buffer.alloc(BLOCK_BYTES, byte))
  for (const block of [...filled, ...Array.from({ length: 50 }, (_, seed) => makeBytes(BLOCK_BYTES, seed))]) {
    for (let place = BLOCK_PAGES - 1; place >= 0; place--) {
      hasher.hashPage(block.subarray(place * PAGE_BYTES, (place + 1) * PAGE_BYTES), place, values)
    }
    expect(blake3(block).equals(hasher.hashBlock(values))).toBe(true)
  }
})

describe('a scan after the node has written pages', NEEDS_LINUX, () => {
  it('reads a block only the first time, and again after any other kind of write to it', async () => {
    const { scan } = await open()
    const readBy = async (...places: Place[]) => (await scan(places)).hashedBytes / BLOCK_BYTES
    expect(await readBy(page(17), page(40))).toBe(2)
    expect(await readBy(page(18), page(18), page(31), [32 * PAGE_BYTES, 4 * PAGE_BYTES])).toBe(0)
    expect(await readBy([17 * PAGE_BYTES + 1, 4], page(41))).toBe(1)
    expect(await readBy(page(17))).toBe(1)
    expect(await readBy(page(17))).toBe(0)
  })

  it('journals only the changed bytes, and compares nothing with the snapshot', async () => {
    const { box, store } = await open()
    const reads = vi.spyOn(SnapshotFiles.prototype, 'read')
    onTestFinished(() => reads.mockRestore())
    const journalBytes = () => fs.statSync(`${store.metaDir}/journal`).size
    const before = journalBytes()
    const parts = [3, 40, 70].map((number) => {
      const offset = number * PAGE_BYTES
      const bytes = fs.readFileSync(box.path('db')).subarray(offset, offset + PAGE_BYTES)
      return { offset, bytes: bytes.fill('changed', 50 * number, 50 * number + 7) }
    })
    const written = await writeParts(box.stateDir, { name: 'db', size: FILE_BYTES, parts })
    const { root } = await store.scan([written as WrittenFile])
    await store.preserve()
    await store.commit(root)
    await store.writeBack()
    expect(reads).not.toHaveBeenCalled()
    expect(journalBytes() - before).toBeLessThan(PAGE_BYTES / 4)
    expect([naiveRoot(box.stateDir), naiveRoot(store.snapshotDir)]).toEqual([root, root])
  })

  it('agrees with a second implementation after any mix of writes, sizes, commits and rollbacks', async () => {
    const { box, store, write, scan } = await open()
    const pages = fc.tuple(fc.nat(FILE_BYTES / PAGE_BYTES), fc.constantFrom(1, 1, 1, 1, 1, 2, 9))
    const place = fc.oneof(
      { arbitrary: pages.map(([first, count]): Place => [first * PAGE_BYTES, count * PAGE_BYTES]), weight: 12 },
      fc.tuple(fc.nat(FILE_BYTES), fc.constantFrom(0, 4, PAGE_BYTES, 3 * PAGE_BYTES))
    )
    const rarely = <T>(usual: T, rare: fc.Arbitrary<T>) => fc.oneof({ arbitrary: fc.constant(usual), weight: 7 }, rare)
    const ledger = fc.record({
      unscanned: rarely<Place | null>(null, place),
      places: fc.array(place, { maxLength: 6 }),
      size: rarely(FILE_BYTES, fc.oneof(fc.nat(2 * FILE_BYTES), fc.constant(4 * BLOCK_BYTES))),
      isAgreed: rarely(true, fc.constant(false))
    })
    let unread = 0
    for (const { unscanned, places, size, isAgreed } of await fc.sample(ledger, { numRuns: RUNS, seed: 1 })) {
      if (unscanned !== null) await write([unscanned])
      const { root, hashedBytes, changed } = await scan(places, size)
      if (changed && hashedBytes === 0) unread++
      await store.preserve()
      await (isAgreed ? store.commit(root) : store.rollback())
    }
    await store.writeBack()
    expect([naiveRoot(box.stateDir), naiveRoot(store.snapshotDir)]).toEqual([store.committedRoot, store.committedRoot])
    expect(unread).toBeGreaterThan(3)
  })

  it('keeps a flipped bit beside a written page out of the root, and leaves it to the scrub', async () => {
    const { box, store, write, scan } = await open()
    await store.commit((await scan([page(17)])).root)
    const written = await write([page(18)])
    const sound = naiveRoot(box.stateDir)
    const fd = fs.openSync(box.path('db'), 'r+')
    fs.writeSync(fd, 'flipped', 19 * PAGE_BYTES)
    fs.closeSync(fd)
    const { root } = await store.scan([{ ...written, after: fs.statSync(box.path('db'), { bigint: true }) }])
    expect(root).toBe(sound)
    await store.commit(root)
    expect(await store.findDamage(store.beginVerifying('state'), 100)).toBe('db')
    expect([await store.repair('state'), naiveRoot(box.stateDir)]).toEqual([true, sound])
  })

  it('lets the scrub repair a snapshot that lacks a flipped bit which the program has handed back', async () => {
    const { box, store } = await open()
    const before = fs.statSync(box.path('db'), { bigint: true })
    const content = fs.readFileSync(box.path('db')).fill('flipped', 9, 16)
    fs.writeFileSync(box.path('db'), content)
    const parts = [{ offset: 0, bytes: content.subarray(0, PAGE_BYTES) }]
    const written = (await writeParts(box.stateDir, { name: 'db', size: FILE_BYTES, parts })) as WrittenFile
    const { root } = await store.scan([{ ...written, before }])
    await store.commit(root)
    expect(await store.findDamage(store.beginVerifying('snapshot'), 100)).toBe('db')
    expect([await store.repair('snapshot'), naiveRoot(store.snapshotDir)]).toEqual([true, root])
  })

  it('asks for room on the disk for pages that it has not read', async () => {
    const { box, store, scan } = await open()
    await store.commit((await scan([page(0)])).root)
    expect(await scan([page(1), page(2), page(3)])).toMatchObject({ hashedBytes: 0, changed: true })
    // A twentieth of this disk is the reserve, and one page more is free.
    const disk = { ...fs.statfsSync(box.stateDir), bsize: PAGE_BYTES, blocks: 200, bavail: 11 }
    const statfs = vi.spyOn(fs, 'statfsSync').mockReturnValue(disk)
    onTestFinished(() => statfs.mockRestore())
    expect(await store.checkRoomForCommit()).toMatch(/^lack of disk space/)
  })
})

describe('the cache of page hashes', () => {
  /** The module decides once whether it uses WebAssembly. */
  const importAnew = (name: string): Promise<{ PageHashes: typeof PageHashes }> =>
    import(new URL(`../../../../src/storage/state/scan/page-hashes.ts?${name}`, import.meta.url).href)

  it('is bounded over all files, and takes back the room of files that are gone', () => {
    const cache = new PageHashes()
    const blocks = 2 ** 32 / BLOCK_BYTES
    expect([cache.entryOf('a', blocks), cache.entryOf('a', blocks - 1)]).toEqual([undefined, expect.any(Buffer)])
    expect([cache.entryOf('b', 0), cache.entryOf('a', 0)]).toEqual([undefined, expect.any(Buffer)])
    cache.trim(EMPTY_DIR)
    expect(cache.entryOf('b', 0)).toBeDefined()
  })

  it('gives no entry in a process without WebAssembly', async () => {
    onTestFinished(() => void vi.unstubAllGlobals())
    const fresh = await importAnew('without')
    vi.stubGlobal('WebAssembly', undefined)
    expect(new fresh.PageHashes().entryOf('a', 0)).toBeUndefined()
  })

  it('gives no entry under a limit on address space, which WebAssembly could use up', NEEDS_LINUX, async () => {
    onTestFinished(() => void vi.restoreAllMocks())
    const fresh = await importAnew('limited')
    const limits = fs.readFileSync('/proc/self/limits', 'latin1')
    vi.spyOn(fs, 'readFileSync').mockReturnValue(limits.replace(/(?<=address space +)unlimited/, '12288000000'))
    expect(new fresh.PageHashes().entryOf('a', 0)).toBeUndefined()
  })
})
