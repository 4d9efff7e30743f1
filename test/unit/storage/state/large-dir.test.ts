import { beforeAll, expect, it, vi } from 'vitest'
import { blake3, blake3Hex } from '../../../../src/base/crypto/index.ts'
import type { DirNode, TreeNode } from '../../../../src/storage/state/tree/tree.ts'

/** Entries that were encoded. */
let encoded = 0
vi.mock('../../../../src/storage/state/tree/tree.ts', async (original) => {
  const real = (await original()) as typeof import('../../../../src/storage/state/tree/tree.ts')
  return {
    ...real,
    encodeListing: (children: Iterable<readonly [string, TreeNode]>) => {
      const entries = [...children]
      encoded += entries.length
      return real.encodeListing(entries)
    }
  }
})
const { hashList } = await import('../../../../src/storage/state/tree/block-hashes.ts')
const { chunkOfNode } = await import('../../../../src/storage/state/tree/chunks.ts')
const { makeDir, updateDir } = await import('../../../../src/storage/state/tree/directory.ts')
const { Pacer } = await import('../../../../src/base/util/pacer.ts')
const { BLOCK_BYTES, LIST_FANOUT } = await import('../../../../src/storage/state/disk/limits.ts')
const { blockCount, encodeListing, makeFile } = await import('../../../../src/storage/state/tree/tree.ts')
const { hashContent } = await import('./naive-root.ts')

const ENTRIES = 20_000
let dir: DirNode
let listing: Buffer
let turns = 0

beforeAll(async () => {
  const node = makeFile(false, 1, blake3(Buffer.from('x')))
  const children = new Map<string, TreeNode>()
  // Entries of many lengths, so that blocks begin anywhere in them.
  for (let i = 0; i < ENTRIES; i++) children.set(`user ${i}${'.'.repeat(i % 200)}`, node)
  const making = makeDir(children)
  let isMade = false
  making.finally(() => {
    isMade = true
  })
  for (; !isMade; turns++) await new Promise((resolve) => setImmediate(resolve))
  dir = await making
  listing = encodeListing(dir.children)
}, 60_000)

it('names a large directory while other work goes on', () => {
  expect(turns).toBeGreaterThan(1)
  expect(dir.size).toBe(listing.length)
  expect(dir.hash).toBe(hashContent(listing))
})

it('encodes for a chunk of a large listing only what is in it', async () => {
  encoded = 0
  const count = blockCount(dir.size)
  for (let index = 0; index < count; index++) {
    const block = listing.subarray(index * BLOCK_BYTES, (index + 1) * BLOCK_BYTES)
    const want = { path: '', level: 0, index, hash: blake3Hex(block), bytes: block.length }
    expect(block.equals((await chunkOfNode(dir, want))!)).toBe(true)
  }
  // Those on a border belong to both sides.
  expect(encoded).toBeLessThanOrEqual(ENTRIES + 2 * count)
  const list = await chunkOfNode(dir, { path: '', level: 1, index: 0, hash: dir.hash, bytes: count * 32 })
  expect(hashList([list!])).toBe(dir.hash)
  expect(count).toBeLessThan(LIST_FANOUT)
  expect(encoded).toBeLessThanOrEqual(ENTRIES + 2 * count)
})

it('encodes only the neighbours of an entry that is changed, added or removed', async () => {
  const node = makeFile(false, 1, blake3(Buffer.from('y')))
  for (const update of [
    ['user 200', node],
    ['user 5', node],
    ['user 400', undefined]
  ] as const) {
    encoded = 0
    const updated = await updateDir(dir, [update], new Pacer())
    expect(encoded).toBeGreaterThan(0)
    expect(encoded).toBeLessThan(300)
    expect(updated.hash).not.toBe(dir.hash)
    expect(updated.hash).toBe(hashContent(encodeListing(updated.children)))
  }
})
