/**
 * Hashes one file in blocks of 64 KiB for the scanner. It reads as little as it safely can: only the written blocks if
 * the node itself made the writes, and otherwise the whole file. Stat data before and after the read expose a
 * concurrent writer.
 */

import fs, { type BigIntStats } from 'node:fs'
import { open } from 'node:fs/promises'
import { blake3Hex } from '../../crypto/index.js'
import { loadLibc } from '../../system/libc.js'
import { StateError } from '../disk/errors.js'
import { readAtSync } from '../disk/file-io.js'
import { OPEN_READ } from '../disk/files.js'
import { BLOCK_BYTES } from '../disk/limits.js'
import type { Pacer } from '../disk/pacer.js'
import { prefetching } from '../disk/prefetch.js'
import type { BlockHashes, HashRun } from '../tree/block-hashes.js'
import { ZERO_BLOCK, ZERO_BLOCK_HASH } from '../tree/changes.js'
import { blockCount, blocksOf, type FileNode, HASH_BYTES, makeFile } from '../tree/tree.js'
import type { OwnWrites } from './own-writes.js'
import { hasSameStat, type TrackedFile, trustAt } from './tracked.js'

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
      const written = writes
        ?.partsOf(rel, stat, last)
        ?.map(({ offset, bytes }) => ({ start: offset, end: offset + bytes.length }))
      let hashed =
        written && last?.node.kind === 'file' ? await hashWritten(fd, size, last.node, written, pacer) : undefined
      hashed ??= size <= CHUNK_BYTES ? hashSmall(fd, size) : await hashLarge(file, stat, last)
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

/** The bytes from `start` up to `end`. */
interface ByteRange {
  start: number
  end: number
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

/** Hashes at most one chunk, from block `first` on. Returns undefined if the file ends before `end`. */
function hashChunk(fd: number, first: number, end: number): Buffer | undefined {
  const bytes = SMALL_BUFFER.subarray(0, end - first * BLOCK_BYTES)
  if (readAtSync(fd, bytes, first * BLOCK_BYTES) < bytes.length) return undefined
  const hashes = Buffer.allocUnsafe(blockCount(bytes.length) * HASH_BYTES)
  hashBlocks(bytes, hashes, 0)
  return hashes
}

/** Returns undefined if the file has become shorter than `size`. */
function hashSmall(fd: number, size: number): HashedBlocks | undefined {
  const blocks = hashChunk(fd, 0, size)
  return blocks && { blocks }
}

/** Reads only the blocks that may differ from `base`. Returns undefined if the file has become shorter than `size`. */
async function hashWritten(
  fd: number,
  size: number,
  base: FileNode,
  written: ByteRange[],
  pacer: Pacer
): Promise<HashedBlocks | undefined> {
  const resized = size === base.size ? [] : [{ start: Math.min(size, base.size), end: size }]
  const chunks = widenToBlocks([...written, ...resized], size).flatMap(cutIntoChunks)
  // The program has used only some pages of these blocks. In a large database, the others may not be in memory.
  const prefetch = ({ start, end }: ByteRange) => loadLibc().prefetch?.(fd, start, end - start)
  const runs: HashRun[] = []
  let readBytes = 0
  for (const { start, end } of prefetching(chunks, prefetch)) {
    if (pacer.due(16)) await pacer.pause()
    const first = start / BLOCK_BYTES
    const hashes = hashChunk(fd, first, end)
    if (hashes === undefined) return undefined
    runs.push({ first, hashes })
    readBytes += end - start
  }
  return { blocks: blocksOf(base).with(blockCount(size), runs), readBytes, isPatched: true }
}

/** Returns the blocks that the ranges touch in a file of `size` bytes, in order, and with neighbours joined. */
function widenToBlocks(ranges: ByteRange[], size: number): ByteRange[] {
  const joined: ByteRange[] = []
  for (const range of ranges.toSorted((a, b) => a.start - b.start)) {
    const start = range.start - (range.start % BLOCK_BYTES)
    const end = Math.min(size, blockCount(range.end) * BLOCK_BYTES)
    const last = joined.at(-1)
    if (last !== undefined && start <= last.end) last.end = Math.max(last.end, end)
    else if (start < end) joined.push({ start, end })
  }
  return joined
}

function cutIntoChunks({ start, end }: ByteRange): ByteRange[] {
  const chunks: ByteRange[] = []
  for (let at = start; at < end; at += CHUNK_BYTES) chunks.push({ start: at, end: Math.min(end, at + CHUNK_BYTES) })
  return chunks
}

/** Reading the next chunk overlaps with hashing the current chunk. */
async function hashLarge(
  file: string,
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
  const handle = await open(file, OPEN_READ)
  try {
    if ((await handle.stat({ bigint: true })).ino !== stat.ino) return undefined
    const readChunk = async (at: number, buffer: Buffer): Promise<Buffer | undefined> => {
      const wanted = Math.min(CHUNK_BYTES, size - at)
      if (trustAt(Date.now(), stat.ctimeNs) !== 'always') racyBytes = at + wanted
      let length = 0
      while (length < wanted) {
        const { bytesRead } = await handle.read(buffer, length, wanted - length, at + length)
        if (bytesRead === 0) return undefined
        length += bytesRead
      }
      return buffer.subarray(0, wanted)
    }
    let next = readChunk(0, buffers[0])
    for (let at = 0, turn = 1; at < readBytes; at += CHUNK_BYTES, turn ^= 1) {
      const bytes = await next
      if (bytes === undefined) return undefined
      if (at + CHUNK_BYTES < readBytes) next = readChunk(at + CHUNK_BYTES, buffers[turn === 1 ? 1 : 0])
      hashBlocks(bytes, hashes, at / BLOCK_BYTES)
    }
    return { blocks: hashes, readBytes, racyBytes }
  } finally {
    await handle.close()
  }
}
