/**
 * Builds and updates the directory nodes of the Merkle tree. A directory's hash is that of its listing, the encoded
 * list of its entries. For a huge directory, an update encodes only the changed pages of entries (name-map.ts), and
 * hashes only the changed blocks of the listing.
 */

import { blake3Hex } from '../../../base/crypto/index.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import type { HashRun } from './block-hashes.ts'
import { entriesOf, findLast, type NameMap, type Page, type Update } from './name-map.ts'
import { blockCount, blockLength, type DirNode, EMPTY_DIR, encodeListing, keepBlocks, type TreeNode } from './tree.ts'

/** An encoded page and its offset in the listing. */
interface Part {
  bytes: Buffer
  start: number
}

/** Only directories of several pages are cached. A single page is quickly encoded again. */
const encodedPages = new WeakMap<Page<TreeNode>, Buffer>()
const encodedListings = new WeakMap<NameMap<TreeNode>, Part[]>()
/** The pacer's weight for a page or a block. */
const HEAVY_STEP = 32
const BLOCK_BUFFER = Buffer.allocUnsafeSlow(BLOCK_BYTES)

export function makeDir(children: Iterable<readonly [string, TreeNode]>): Promise<DirNode> {
  return updateDir(EMPTY_DIR, [...children], new Pacer())
}

export async function updateDir(old: DirNode, updates: readonly Update<TreeNode>[], pacer: Pacer): Promise<DirNode> {
  if (updates.length === 0) return old
  const children = await old.children.with(updates, pacer)
  const parts = await encodeParts(children, pacer)
  const last = parts.at(-1)
  if (last === undefined) return EMPTY_DIR
  const size = last.start + last.bytes.length
  const oldParts = old.size > BLOCK_BYTES ? await encodeParts(old.children, pacer) : []
  const runs: HashRun[] = []
  for (let index = 0; index < blockCount(size); index++) {
    if (isSameBlock(partsOfBlock(oldParts, index), partsOfBlock(parts, index))) continue
    runs.push({ first: index, hashes: Buffer.from(blake3Hex(readBlock(parts, size, index, BLOCK_BUFFER)), 'hex') })
    if (pacer.due(HEAVY_STEP)) await pacer.pause()
  }
  return { kind: 'dir', children, size, ...keepBlocks(old.blocks.with(blockCount(size), runs)) }
}

/** Returns block `index` of a directory's listing. */
export async function listingBlock({ children, size }: DirNode, index: number): Promise<Uint8Array> {
  return readBlock(await encodeParts(children, new Pacer()), size, index, Buffer.alloc(blockLength(size, index)))
}

async function encodeParts(children: NameMap<TreeNode>, pacer: Pacer): Promise<Part[]> {
  const known = encodedListings.get(children)
  if (known !== undefined) return known
  const isCached = children.pages.length > 1
  const parts: Part[] = []
  let start = 0
  for (const page of children.pages) {
    let bytes = encodedPages.get(page)
    if (bytes === undefined) {
      bytes = encodeListing(entriesOf(page))
      if (isCached) encodedPages.set(page, bytes)
      if (pacer.due(HEAVY_STEP)) await pacer.pause()
    }
    parts.push({ bytes, start })
    start += bytes.length
  }
  if (isCached) encodedListings.set(children, parts)
  return parts
}

function partsOfBlock(parts: readonly Part[], index: number): Part[] {
  const partAt = (offset: number) => findLast(parts.length, (i) => parts[i]!.start <= offset)
  return parts.slice(partAt(index * BLOCK_BYTES), partAt((index + 1) * BLOCK_BYTES - 1) + 1)
}

function isSameBlock(a: readonly Part[], b: readonly Part[]): boolean {
  return a.length === b.length && a.every(({ bytes, start }, i) => bytes === b[i]!.bytes && start === b[i]!.start)
}

function readBlock(parts: readonly Part[], size: number, index: number, into: Buffer): Buffer {
  for (const { bytes, start } of partsOfBlock(parts, index)) {
    const at = start - index * BLOCK_BYTES
    bytes.copy(into, Math.max(0, at), Math.max(0, -at))
  }
  return into.subarray(0, blockLength(size, index))
}
