import fs from 'node:fs'
import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { BLAKE3 } from '../../../../src/base/crypto/blake3-library.ts'
import { type WrittenFile, writeParts } from '../../../../src/base/system/file-writes.ts'
import { type Libc, loadLibc } from '../../../../src/base/system/libc.ts'
import { BLOCK_BYTES } from '../../../../src/storage/state/index.ts'
import { BlockHashes } from '../../../../src/storage/state/tree/block-hashes.ts'
import { NEEDS_LINUX } from '../../../helpers/needs.ts'
import { DISK_DIR, makeBytes, Sandbox } from '../../../unit/storage/state/helpers.ts'
import { naiveLevels, naiveRoot } from '../../../unit/storage/state/naive-root.ts'

const LIST_BYTES = 1024 * 32

interface Version {
  hashes: BlockHashes
  plain: Buffer
}

const NOTHING: Version = { hashes: BlockHashes.NONE, plain: Buffer.alloc(0) }
let seed = 0

/** Gives new hashes to these blocks and to all added ones. */
function change(old: Version, count: number, blocks: number[]): Version {
  const kept = Math.min(count, old.hashes.count)
  const runs = [...new Set(blocks)].filter((at) => at < kept).map((first) => ({ first, hashes: makeBytes(32, ++seed) }))
  runs.push({ first: kept, hashes: makeBytes((count - kept) * 32, ++seed) })
  const plain = Buffer.concat([old.plain], count * 32)
  for (const { first, hashes } of runs) plain.set(hashes, first * 32)
  return { hashes: old.hashes.with(count, runs), plain }
}

function expectRight({ hashes, plain }: Version): void {
  const levels = naiveLevels(plain)
  if (plain.length > 0) expect(hashes.hash).toBe(levels.at(-1)!.toString('hex'))
  expect(Buffer.concat(hashes.pieces).equals(plain)).toBe(true)
  for (const [below, level] of levels.slice(0, -1).entries()) {
    const last = Math.ceil(level.length / LIST_BYTES) - 1
    expect(level.subarray(0, LIST_BYTES).equals(hashes.list(below + 1, 0)!)).toBe(true)
    expect(level.subarray(last * LIST_BYTES).equals(hashes.list(below + 1, last)!)).toBe(true)
  }
}

describe('the hashes of blocks', () => {
  it('follow any changes, tell where versions differ, and leave older versions as they were', async () => {
    const place = fc.oneof(fc.constantFrom(0, 1, 2, 63, 64, 65, 1023, 1024, 1025, 2048, 2049), fc.nat(3200))
    const steps = fc.array(fc.tuple(place, fc.array(place, { maxLength: 4 })), { minLength: 2, maxLength: 6 })
    await fc.assert(
      fc.property(steps, (changes) => {
        const versions = [NOTHING]
        for (const [count, blocks] of changes) versions.push(change(versions.at(-1)!, count, blocks))
        const last = versions.at(-1)!
        for (const version of versions) {
          expectRight(version)
          const shared = Array.from({ length: Math.min(version.hashes.count, last.hashes.count) }, (_, at) => at)
          const differing = shared.filter((at) =>
            version.plain.compare(last.plain, at * 32, at * 32 + 32, at * 32, at * 32 + 32)
          )
          expect([...last.hashes.differences(version.hashes)]).toEqual(differing)
          expect([...last.hashes.differences(BlockHashes.of(version.plain))]).toEqual(differing)
        }
      }),
      { numRuns: 60, seed: 1 }
    )
  })

  it('hash one list of each level for a changed block of 64 GiB, and copy one piece', () => {
    const count = 1024 * 1024 + 5
    const old = change(NOTHING, count, [])
    const update = vi.spyOn(BLAKE3.Blake3Hasher.prototype, 'update')
    onTestFinished(() => update.mockRestore())
    const next = change(old, count, [500_000])
    expect(update).toHaveBeenCalledTimes(3)
    const shared = new Set(old.hashes.pieces)
    expect(next.hashes.pieces.filter((piece) => !shared.has(piece))).toHaveLength(1)
    expect([...next.hashes.differences(old.hashes)]).toEqual([500_000])
    expectRight(next)
    expectRight(change(next, 1024 * 1024, []))
  })

  it('refuse to grow by blocks without a hash', () => {
    expect(() => BlockHashes.of(makeBytes(64, 1)).with(4, [{ first: 3, hashes: makeBytes(32, 2) }])).toThrow(RangeError)
  })
})

describe("the root after the node's own writes", NEEDS_LINUX, () => {
  async function open(bytes: number) {
    const box = new Sandbox(DISK_DIR)
    onTestFinished(() => box.destroy())
    const store = await box.open()
    box.write('db', makeBytes(bytes, 0))
    box.write('bin/tool', 'x', 0o755)
    box.write('bin/empty', '')
    fs.symlinkSync('../db', box.path('bin/link'))
    const scan = async (size: number, offsets: number[]) => {
      const parts = offsets.map((offset) => ({ offset, bytes: makeBytes(4096, ++seed) }))
      return store.scan([(await writeParts(box.stateDir, { name: 'db', size, parts })) as WrittenFile])
    }
    await scan(bytes, [0])
    return { box, store, scan }
  }

  it('is the one that the protocol defines, as a file grows and shrinks past a block and past a list', async () => {
    const { box, scan } = await open(BLOCK_BYTES)
    const list = 1024 * BLOCK_BYTES
    const steps: [size: number, offsets: number[]][] = [
      [BLOCK_BYTES + 4096, [BLOCK_BYTES]],
      [list + 8192, [list + 4096, 0, list - 100]],
      [list + 8192, [70 * BLOCK_BYTES, list, 70 * BLOCK_BYTES + 100]],
      [list, []],
      [BLOCK_BYTES, []],
      [0, []],
      [5000, [0]]
    ]
    for (const [size, offsets] of steps) {
      const { root, patchedFiles } = await scan(size, offsets)
      expect([root, patchedFiles]).toEqual([naiveRoot(box.stateDir), 1])
    }
  })

  it('asks the disk for scattered blocks in advance, each once', async () => {
    const { box, scan } = await open(BLOCK_BYTES)
    await scan(200 * BLOCK_BYTES, [])
    const [prefetch, read] = [vi.spyOn(loadLibc() as Libc, 'prefetch'), vi.spyOn(fs, 'readSync')]
    onTestFinished(() => void vi.restoreAllMocks())
    const starts = Array.from({ length: 100 }, (_, index) => 2 * index * BLOCK_BYTES)
    const { root } = await scan(200 * BLOCK_BYTES, starts.map((start) => start + 8192).reverse())
    expect(prefetch.mock.calls.map(([, ...range]) => range)).toEqual(starts.map((start) => [start, BLOCK_BYTES]))
    const firstRead = read.mock.calls.findIndex(([, bytes]) => bytes.byteLength === BLOCK_BYTES)
    expect(prefetch.mock.invocationCallOrder[32]).toBeLessThan(read.mock.invocationCallOrder[firstRead]!)
    expect(root).toBe(naiveRoot(box.stateDir))
  })

  it("asks for the snapshot's pages in advance too, for the write-back, and reads none of them", async () => {
    const { store, scan } = await open(200 * BLOCK_BYTES)
    await store.commit((await scan(200 * BLOCK_BYTES, [])).root)
    await store.writeBack()
    const starts = Array.from({ length: 100 }, (_, index) => 2 * index * BLOCK_BYTES)
    await scan(200 * BLOCK_BYTES, starts)
    const [prefetch, read] = [vi.spyOn(loadLibc() as Libc, 'prefetch'), vi.spyOn(fs, 'readSync')]
    onTestFinished(() => void vi.restoreAllMocks())
    await store.preserve()
    const [fd] = prefetch.mock.calls[0]!
    expect(fs.readlinkSync(`/proc/self/fd/${fd}`)).toBe(fs.realpathSync(`${store.snapshotDir}/db`))
    expect(prefetch.mock.calls).toEqual(starts.map((start) => [fd, start, 4096]))
    expect(read.mock.calls.filter(([each]) => each === fd)).toEqual([])
  })

  it('does not make the node save its index, however much is written', async () => {
    const { box, scan } = await open(BLOCK_BYTES)
    const { hashedBytes } = await scan(1100 * BLOCK_BYTES, [])
    expect(hashedBytes).toBeGreaterThan(64 * 1024 * 1024)
    expect(fs.readdirSync(box.metaDir)).not.toContain('index')
  })
})
