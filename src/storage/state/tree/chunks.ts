/**
 * A chunk is the unit in which peers transfer a state: the 40 bytes under the root, a list of hashes, or a block of a
 * file or directory listing (protocols/state.md). This file names, sizes and verifies chunks.
 */

import { blake3Hex } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { LIST_FANOUT } from '../disk/limits.ts'
import { hashList } from './block-hashes.ts'
import { listingBlock } from './directory.ts'
import { blockCount, blockLength, decodeRootChunk, listDepth, ROOT_CHUNK_BYTES, type TreeNode } from './tree.ts'

/** The level of the root's own chunk, which holds the size and the content hash of the top listing. */
export const ROOT_LEVEL = 255

/**
 * A request for at most 64 KiB of a state, whose length and hash are known beforehand. The path spares the serving node
 * an index by hash.
 */
export interface ChunkWant {
  /** The path of the file or directory. The top directory is ''. */
  path: string
  /** 0: a block of content; 1 and up: a list of the hashes one level below; ROOT_LEVEL: the root's own chunk. */
  level: number
  /** Which block or list of its level. */
  index: number
  hash: Hash
  /** Exact length. */
  bytes: number
}

export function rootWant(root: Hash): ChunkWant {
  return { path: '', level: ROOT_LEVEL, index: 0, hash: root, bytes: ROOT_CHUNK_BYTES }
}

/** True when `bytes` are exactly what was asked for. */
export function isChunk(want: ChunkWant, bytes: Uint8Array): boolean {
  if (bytes.length !== want.bytes) return false
  if (want.level === ROOT_LEVEL) return decodeRootChunk(want.hash, bytes) !== undefined
  if (want.level === 0) return blake3Hex(bytes) === want.hash
  return bytes.length <= LIST_FANOUT * 32 && hashList([bytes]) === want.hash
}

/** Returns how many chunks one level has, for content of `size` bytes. */
function chunkCount(size: number, level: number): number {
  let count = blockCount(size)
  for (let i = 0; i < level; i++) count = Math.ceil(count / LIST_FANOUT)
  return count
}

/** Bytes of one chunk of content of `size` bytes. */
export function chunkBytes(size: number, level: number, index: number): number {
  if (level === 0) return blockLength(size, index)
  return Math.min(LIST_FANOUT, chunkCount(size, level - 1) - index * LIST_FANOUT) * 32
}

/**
 * Returns the wanted listing block or hash list. Returns undefined for a file's block and for a chunk that does not
 * exist.
 */
export async function chunkOfNode(node: TreeNode, want: ChunkWant): Promise<Uint8Array | undefined> {
  if (node.kind === 'link' || want.level > listDepth(node.size)) return undefined
  if (want.index >= chunkCount(node.size, want.level)) return undefined
  if (want.level > 0) return node.blocks.list(want.level, want.index)
  return node.kind === 'dir' ? listingBlock(node, want.index) : undefined
}
