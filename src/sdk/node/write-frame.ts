/** Encodes the frame `write`, which hands a database's changed pages to the node. protocols/key-value.md has the format. */
import type { Pages } from './write-ahead-log.ts'

const PART_HEAD_BYTES = 12
/** It must hold the largest page of SQLite, of 64 KiB, with its head. */
const CHUNK_BYTES = 256 * 1024

export interface Writes {
  length: number
  /** Each chunk overwrites the one before. Megabytes of fresh memory for each ledger would cost more than the copying. */
  chunks: Iterable<Buffer>
}

export function encodeWrites(name: string, { size, parts }: Pages): Writes {
  const line = Buffer.from(`${size} ${name}\n`)
  const length = parts.reduce((sum, [, bytes]) => sum + PART_HEAD_BYTES + bytes.length, line.length)
  function* chunks(): Generator<Buffer> {
    const chunk = Buffer.allocUnsafe(Math.min(length, CHUNK_BYTES))
    let end = line.copy(chunk)
    for (const [offset, bytes] of parts) {
      if (end + PART_HEAD_BYTES + bytes.length > chunk.length) {
        yield chunk.subarray(0, end)
        end = 0
      }
      chunk.writeUInt32BE(Math.floor(offset / 2 ** 32), end)
      chunk.writeUInt32BE(offset % 2 ** 32, end + 4)
      chunk.writeUInt32BE(bytes.length, end + 8)
      chunk.set(bytes, end + PART_HEAD_BYTES)
      end += PART_HEAD_BYTES + bytes.length
    }
    yield chunk.subarray(0, end)
  }
  return { length, chunks: chunks() }
}
