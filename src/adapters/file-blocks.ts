/** Compares and copies files block by block, so that a small change of a large file costs little. */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { orElse } from './machine.ts'

/** The node numbers a file's changed blocks by this size too (protocols/resident.md). */
export const BLOCK_BYTES = 64 * 1024
/** The adapter's own reads must not show in a file's access time. Only a file's owner may ask that. */
export const READ_QUIETLY = fs.constants.O_RDONLY | fs.constants.O_NOATIME
const BUFFERS = [Buffer.alloc(BLOCK_BYTES), Buffer.alloc(BLOCK_BYTES)] as const

export function withFile<Result>(path: string, flags: string | number, work: (fd: number) => Result): Result {
  const fd = fs.openSync(path, flags)
  try {
    return work(fd)
  } finally {
    fs.closeSync(fd)
  }
}

/** The result lasts until the next call with the same buffer. */
export const readBlock = (fd: number, block: number, buffer = BUFFERS[0]): Buffer =>
  buffer.subarray(0, fs.readSync(fd, buffer, 0, BLOCK_BYTES, block * BLOCK_BYTES))

/** Returns the first bytes of a file, or none if it is gone or cannot be read. */
export function readStart(path: string, length: number): Buffer {
  const start = Buffer.allocUnsafe(length)
  const read = () =>
    withFile(path, READ_QUIETLY | fs.constants.O_NONBLOCK, (fd) => fs.readSync(fd, start, { position: 0 }))
  return start.subarray(0, orElse(read, 0))
}

/** Lists the blocks that hold the bytes between two offsets, which may come in any order. */
export function blocksBetween(...offsets: [number | bigint, number | bigint]): number[] {
  const [from = 0, to = 0] = offsets.map((offset) => Number(offset) / BLOCK_BYTES).sort((a, b) => a - b)
  return Array.from({ length: Math.ceil(to) - Math.floor(from) }, (_, at) => Math.floor(from) + at)
}

/** Returns null if the file cannot be read. */
export function hashFile(path: string): string | null {
  const hash = createHash('sha256')
  const digest = (fd: number) => {
    for (const block of blocksBetween(0, fs.fstatSync(fd).size)) hash.update(readBlock(fd, block))
    return hash.digest('hex')
  }
  return orElse(() => withFile(path, READ_QUIETLY, digest), null)
}

export function findDifferingBlocks(original: string, copy: string): number[] {
  const all = blocksBetween(0, Math.max(fs.statSync(original).size, fs.statSync(copy).size))
  return withFile(original, 'r', (one) =>
    withFile(copy, READ_QUIETLY, (other) =>
      all.filter((block) => !readBlock(one, block).equals(readBlock(other, block, BUFFERS[1])))
    )
  )
}

/** Removes from `blocks` those that it has copied by `endMs`. The copy keeps its inode, and gets the original's size. */
export function copyBlocks(original: string, copy: string, blocks: Set<number>, endMs = Number.POSITIVE_INFINITY) {
  withFile(original, 'r', (source) =>
    withFile(copy, 'r+', (target) => {
      fs.ftruncateSync(target, fs.fstatSync(source).size)
      let count = 0
      for (const block of blocks) {
        const bytes = readBlock(source, block)
        for (let at = 0; at < bytes.length;)
          at += fs.writeSync(target, bytes, at, bytes.length - at, block * BLOCK_BYTES + at)
        blocks.delete(block)
        // Otherwise the server's first commit would have to flush the whole file.
        if (++count % 256 === 0) fs.fdatasyncSync(target)
        if (performance.now() >= endMs) return
      }
    })
  )
}
