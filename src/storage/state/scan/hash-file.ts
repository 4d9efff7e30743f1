/**
 * Hashes one file in blocks of 64 KiB for the scanner. It reads as little as it safely can: at most the written blocks
 * if the node itself made the writes, and otherwise the whole file. Stat data before and after the read expose a
 * concurrent writer.
 */

import fs, { type BigIntStats } from 'node:fs'
import { blake3Hex } from '../../../base/crypto/index.ts'
import type { Part } from '../../../base/system/file-writes.ts'
import { loadLibc } from '../../../base/system/libc.ts'
import { readAt, readAtSync } from '../../../base/util/file-io.ts'
import type { Pacer } from '../../../base/util/pacer.ts'
import { StateError } from '../disk/errors.ts'
import { OPEN_READ } from '../disk/files.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import { prefetching } from '../disk/prefetch.ts'
import type { BlockHashes, HashRun } from '../tree/block-hashes.ts'
import { ZERO_BLOCK, ZERO_BLOCK_HASH } from '../tree/changes.ts'
import { blockCount, blockHash, blocksOf, type FileNode, HASH_BYTES, makeFile } from '../tree/tree.ts'
import type { OwnWrites } from './own-writes.ts'
import { areFewPages, cutIntoPages, groupByBlock, isEntryOf, updateEntry } from './page-hashes.ts'
import { hasSameStat, type TrackedFile, trustAt } from './tracked.ts'

/** The size of one read, which must be a whole number of blocks. */
const CHUNK_BYTES = 16 * BLOCK_BYTES
/** A file that changes while it is read gets this many attempts. */
const ATTEMPTS = 3
const SMALL_BUFFER = Buffer.allocUnsafeSlow(CHUNK_BYTES)

export interface HashedFile {
  node: FileNode
  /** The stat data, which were the same before and after reading. */
  stat: BigIntStats
  /** The wall clock before reading. */
  nowMs: number
  readBytes: number
  /** True if only the blocks of the node's own writes were read. */
  isPatched: boolean
  /** See `TrackedFile`. */
  racyBytes: number | undefined
}

/**
 * Hashes a regular file. Throws StateError 'changing' if the file changes during every attempt.
 *
 * @param rel the path for messages
 * @param last an earlier result, of which only the `racyBytes` are read again if the stat data are the same
 * @param writes may know where the file differs from `last`
 */
export async function hashFile(
  file: string,
  rel: string,
  pacer: Pacer,
  last?: TrackedFile,
  writes?: OwnWrites
): Promise<HashedFile> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const nowMs = Date.now()
    const fd = fs.openSync(file, OPEN_READ)
    try {
      const stat = fs.fstatSync(fd, { bigint: true })
      if (!stat.isFile()) continue
      const size = Number(stat.size)
      const parts = writes?.partsOf(rel, stat, last)
      const entryOf = (index: number) => writes?.pageHashes?.entryOf(rel, index)
      let hashed =
        parts && last?.node.kind === 'file' ? await hashWritten(fd, size, last.node, parts, entryOf, pacer) : undefined
      hashed ??= size <= CHUNK_BYTES ? hashSmall(fd, size) : await hashLarge(fd, stat, last)
      if (hashed === undefined) continue
      const { blocks, readBytes = size, racyBytes, isPatched = false } = hashed
      const after = fs.fstatSync(fd, { bigint: true })
      if (after.size !== stat.size || after.mtimeNs !== stat.mtimeNs || after.ctimeNs !== stat.ctimeNs) continue
      pacer.due(readBytes >> 12)
      const node = makeFile((stat.mode & 0o100n) !== 0n, size, blocks)
      return { node, stat, nowMs, readBytes, racyBytes, isPatched }
    } finally {
      fs.closeSync(fd)
    }
  }
  throw new StateError('changing', `${JSON.stringify(rel)} changed while it was read; is something still writing it?`, {
    path: rel
  })
}

interface HashedBlocks {
  blocks: BlockHashes | Uint8Array
  readBytes?: number
  isPatched?: boolean
  racyBytes?: number | undefined
}

function hashBlocks(bytes: Uint8Array, hashes: Buffer, firstIndex: number): void {
  for (let at = 0, index = firstIndex; at < bytes.length; at += BLOCK_BYTES, index++) {
    const block = bytes.subarray(at, at + BLOCK_BYTES)
    // Sparse files are mostly zeros, and comparing is much faster than hashing.
    hashes.write(
      Buffer.compare(block, ZERO_BLOCK) === 0 ? ZERO_BLOCK_HASH : blake3Hex(block),
      index * HASH_BYTES,
      'hex'
    )
  }
}

/** Reads at most one chunk, from block `first` on. Returns undefined if the file ends before `end`. */
function readChunk(fd: number, first: number, end: number): Buffer | undefined {
  const bytes = SMALL_BUFFER.subarray(0, end - first * BLOCK_BYTES)
  return readAtSync(fd, bytes, first * BLOCK_BYTES) < bytes.length ? undefined : bytes
}

function hashChunk(bytes: Buffer): Buffer {
  const hashes = Buffer.allocUnsafe(blockCount(bytes.length) * HASH_BYTES)
  hashBlocks(bytes, hashes, 0)
  return hashes
}

/** Returns undefined if the file has become shorter than `size`. */
function hashSmall(fd: number, size: number): HashedBlocks | undefined {
  const bytes = readChunk(fd, 0, size)
  return bytes && { blocks: hashChunk(bytes) }
}

/**
 * Hashes only the blocks that may differ from `base`, and reads none of which the other pages' hashes are known. Returns
 * undefined if the file has become shorter than `size`.
 */
async function hashWritten(
  fd: number,
  size: number,
  base: FileNode,
  parts: readonly Part[],
  entryOf: (index: number) => Buffer | undefined,
  pacer: Pacer
): Promise<HashedBlocks | undefined> {
  const count = blockCount(size)
  // Pages count only in blocks that are whole in both versions.
  const wholeCount = Math.floor(Math.min(size, base.size) / BLOCK_BYTES)
  const resizedFrom = size === base.size ? count : wholeCount
  const runs: HashRun[] = []
  const reads: { first: number; end: number; entry?: Buffer | undefined }[] = []
  for (const [first, pages] of groupByBlock(parts)) {
    if (first >= resizedFrom) continue
    if (pacer.due(2 * pages.length)) await pacer.pause()
    const entry = first < wholeCount && areFewPages(pages) ? entryOf(first) : undefined
    if (entry !== undefined && isEntryOf(entry, blockHash(base, first))) {
      runs.push({ first, hashes: updateEntry(entry, pages) })
    } else reads.push({ first, end: Math.min(size, (first + 1) * BLOCK_BYTES), entry })
  }
  for (let first = resizedFrom; first < count; first += CHUNK_BYTES / BLOCK_BYTES) {
    reads.push({ first, end: Math.min(size, first * BLOCK_BYTES + CHUNK_BYTES) })
  }
  let readBytes = 0
  // The program has used only some pages of these blocks. In a large database, the others may not be in memory.
  const prefetch = (first: number, end: number) =>
    loadLibc().prefetch?.(fd, first * BLOCK_BYTES, end - first * BLOCK_BYTES)
  for (const { first, end, entry } of prefetching(reads, (read) => prefetch(read.first, read.end))) {
    if (pacer.due(16)) await pacer.pause()
    const bytes = readChunk(fd, first, end)
    if (bytes === undefined) return undefined
    const hashes = entry === undefined ? hashChunk(bytes) : updateEntry(entry, cutIntoPages({ offset: 0, bytes }))
    runs.push({ first, hashes })
    readBytes += bytes.length
  }
  return { blocks: blocksOf(base).with(count, runs), readBytes, isPatched: true }
}

/** Reading the next chunk overlaps with hashing the current chunk. */
async function hashLarge(
  fd: number,
  stat: BigIntStats,
  last: TrackedFile | undefined
): Promise<HashedBlocks | undefined> {
  const size = Number(stat.size)
  const hashes = Buffer.alloc(blockCount(size) * HASH_BYTES)
  let readBytes = size
  let racyBytes: number | undefined
  if (last?.racyBytes !== undefined && last.node.kind === 'file' && hasSameStat(last, stat)) {
    hashes.set(Buffer.concat(last.node.blocks.pieces))
    readBytes = last.racyBytes
  }
  const buffers = [Buffer.allocUnsafeSlow(CHUNK_BYTES), Buffer.allocUnsafeSlow(CHUNK_BYTES)] as const
  const readAhead = async (at: number, buffer: Buffer): Promise<Buffer | undefined> => {
    const bytes = buffer.subarray(0, Math.min(CHUNK_BYTES, size - at))
    if (trustAt(Date.now(), stat.ctimeNs) !== 'always') racyBytes = at + bytes.length
    return (await readAt(fd, bytes, at)) < bytes.length ? undefined : bytes
  }
  let next = readAhead(0, buffers[0])
  for (let at = 0, turn = 1; at < readBytes; at += CHUNK_BYTES, turn ^= 1) {
    const bytes = await next
    if (bytes === undefined) return undefined
    if (at + CHUNK_BYTES < readBytes) next = readAhead(at + CHUNK_BYTES, buffers[turn === 1 ? 1 : 0])
    hashBlocks(bytes, hashes, at / BLOCK_BYTES)
  }
  return { blocks: hashes, readBytes, racyBytes }
}
