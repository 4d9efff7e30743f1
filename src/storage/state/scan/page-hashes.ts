/**
 * Lets a page that the node has written cost the hashing of that page, instead of the reading and hashing of its block.
 * It keeps the hashes of each block's pages, from which the block's hash follows (base/crypto/blake3-pages.ts).
 *
 * This is only a cache in memory, and the root does not depend on it. An entry begins with the hash of the block that
 * it describes, and is used only for a block with that hash. A rollback or another writer therefore need not reset it.
 */

import fs from 'node:fs'
import { BLOCK_PAGES, PAGE_BYTES, PAGE_VALUES_BYTES, PageHasher } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import type { Part } from '../../../base/system/file-writes.ts'
import { usesLinux } from '../../../base/system/platform.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import { blockCount, type DirNode, HASH_BYTES } from '../tree/tree.ts'

const ENTRY_BYTES = HASH_BYTES + PAGE_VALUES_BYTES
/** Entries are allocated together, for this many adjacent blocks. */
const SEGMENT_BLOCKS = 64
/** This covers 4 GiB with 34 MiB. Further blocks get no entry, because an entry pays only if it is used again. */
const SEGMENTS_MAX = 1024
/** A block with more written pages is quicker to read and hash whole, which the native library does. */
const BLOCK_PAGES_MAX = BLOCK_PAGES / 2

let hasher: PageHasher | null | undefined

/** V8 reserves about 10 GiB of address space for WebAssembly's memory. Under a limit, the node may need that room. */
function hasAddressLimit(): boolean {
  return usesLinux() && /^Max address space +\d/m.test(fs.readFileSync('/proc/self/limits', 'latin1'))
}

/** Returns null where WebAssembly is not available or affordable. Blocks are then read. */
function loadHasher(): PageHasher | null {
  try {
    if (hasher === undefined) hasher = hasAddressLimit() ? null : new PageHasher()
  } catch {
    hasher = null
  }
  return hasher
}

/** The entries of the files in the top directory, which are those that the node can write for a program. */
export class PageHashes {
  readonly #files = new Map<string, (Buffer | undefined)[]>()
  /** The sum of the lengths of those arrays. */
  #segments = 0

  /** Returns the place for a block's entry, whatever it holds, or undefined if it gets none. */
  entryOf(name: string, index: number): Buffer | undefined {
    if (loadHasher() === null) return undefined
    const segments = this.#files.get(name) ?? []
    const place = Math.floor(index / SEGMENT_BLOCKS)
    const added = Math.max(0, place + 1 - segments.length)
    if (this.#segments + added > SEGMENTS_MAX) return undefined
    this.#segments += added
    this.#files.set(name, segments)
    segments[place] ??= Buffer.alloc(SEGMENT_BLOCKS * ENTRY_BYTES)
    const start = (index % SEGMENT_BLOCKS) * ENTRY_BYTES
    return segments[place].subarray(start, start + ENTRY_BYTES)
  }

  /** Frees the entries of blocks that `tree` no longer has. */
  trim(tree: DirNode): void {
    this.#segments = 0
    for (const [name, segments] of this.#files) {
      const node = tree.children.get(name)
      const blocks = node?.kind === 'file' ? blockCount(node.size) : 0
      segments.length = Math.min(segments.length, Math.ceil(blocks / SEGMENT_BLOCKS))
      this.#segments += segments.length
      if (segments.length === 0) this.#files.delete(name)
    }
  }
}

export function isEntryOf(entry: Buffer, block: Hash): boolean {
  return entry.toString('hex', 0, HASH_BYTES) === block
}

/** Puts whole pages into a block's entry, and returns the block's new hash, which is part of the entry. */
export function updateEntry(entry: Buffer, pages: readonly Part[]): Uint8Array {
  const values = entry.subarray(HASH_BYTES)
  for (const { offset, bytes } of pages) hasher!.hashPage(bytes, (offset % BLOCK_BYTES) / PAGE_BYTES, values)
  entry.set(hasher!.hashBlock(values))
  return entry.subarray(0, HASH_BYTES)
}

/** Cuts a part at the borders of pages. */
export function cutIntoPages({ offset, bytes }: Part): Part[] {
  const pages: Part[] = []
  for (let at = 0; at < bytes.length;) {
    const end = at + PAGE_BYTES - ((offset + at) % PAGE_BYTES)
    pages.push({ offset: offset + at, bytes: at === 0 && end >= bytes.length ? bytes : bytes.subarray(at, end) })
    at = end
  }
  return pages
}

/** Returns the written pages by their block's index, in the order of the parts. */
export function groupByBlock(parts: readonly Part[]): Map<number, Part[]> {
  const blocks = new Map<number, Part[]>()
  for (const part of parts) {
    for (const page of cutIntoPages(part)) {
      const index = Math.floor(page.offset / BLOCK_BYTES)
      const pages = blocks.get(index)
      if (pages === undefined) blocks.set(index, [page])
      else pages.push(page)
    }
  }
  return blocks
}

/** True if these writes to one block are few, and each fills its page. */
export function areFewPages(pages: readonly Part[]): boolean {
  return pages.length <= BLOCK_PAGES_MAX && pages.every(({ bytes }) => bytes.length === PAGE_BYTES)
}
