/**
 * The on-disk format of the state's write-ahead journal (journal.ts): a header with a random salt and the starting
 * root, followed by checksummed frames.
 *
 * A frame's payload is the length of a JSON head, that head, and data. It holds one operation, one mark that ends a
 * group of operations, or several runs. A run is a range of bytes to write within one block of a file.
 */

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { blake3, CHECKSUM_BYTES, checksumOf } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { readAtSync } from '../../../base/util/file-io.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { BLOCK_BYTES, LINK_BYTES_MAX, PATH_BYTES_MAX } from '../disk/limits.ts'
import type { Operation } from '../tree/changes.ts'

const MAGIC = Buffer.from('hp-p2p state journal 1\n')
const SALT_BYTES = 16
export const SUM_BYTES = CHECKSUM_BYTES
/** Magic, salt, root, checksum. */
export const HEADER_BYTES = MAGIC.length + SALT_BYTES + 32 + SUM_BYTES
/** Length of the payload, checksum. */
export const FRAME_HEAD_BYTES = 4 + SUM_BYTES
export const FRAME_BYTES_MAX = BLOCK_BYTES + 6 * (PATH_BYTES_MAX + LINK_BYTES_MAX) + 1024
/** Frames are read in large batches, because a buffer and a system call for each cost more than its bytes. */
const READ_BYTES = 256 * 1024

/** Ends a group of operations: from here on the snapshot stands for `root`. */
interface CommitMark {
  kind: 'commit'
  root: Hash
}

/** The open group is complete, and turns the state `base` into `root`. It counts only if a commit mark follows. */
interface ResultMark {
  kind: 'result'
  base: Hash
  root: Hash
}

export type Mark = CommitMark | ResultMark
export type Entry = Operation | Mark
type Block = Extract<Operation, { kind: 'block' }>

/** Block operations share a frame with this head, because a checksum for each would cost more than its bytes. */
export const RUNS = { kind: 'runs' } as const
/** The block's index, the offset in it, and the length of the data that follow. */
export const RUN_HEAD_BYTES = 4 + 2 + 4

export interface Frame {
  entries: Entry[]
  end: number
}

/** Estimates the cost of replaying an entry. An entry with its own frame takes about as long as four runs. */
export const stepsOf = (entry: Entry): number => (entry.kind === 'block' ? 1 : 4)

export function createHeader(root: Hash): { salt: Buffer; bytes: Buffer } {
  const salt = randomBytes(SALT_BYTES)
  const body = Buffer.concat([MAGIC, salt, Buffer.from(root, 'hex')])
  return { salt, bytes: Buffer.concat([body, blake3(body).subarray(0, SUM_BYTES)]) }
}

/** Returns undefined if the header is damaged. */
export function readHeader(fd: number): { salt: Buffer; root: Hash } | undefined {
  const header = Buffer.alloc(HEADER_BYTES)
  if (readAtSync(fd, header, 0) < HEADER_BYTES || !header.subarray(0, MAGIC.length).equals(MAGIC)) return undefined
  const body = header.subarray(0, -SUM_BYTES)
  if (!blake3(body).subarray(0, SUM_BYTES).equals(header.subarray(-SUM_BYTES))) return undefined
  return splitHeader(header)
}

/** Returns the fields of a header without checking them. */
export function splitHeader(header: Buffer): { salt: Buffer; root: Hash } {
  const rootAt = MAGIC.length + SALT_BYTES
  return { salt: header.subarray(MAGIC.length, rootAt), root: header.toString('hex', rootAt, rootAt + 32) }
}

export function sumOfFrame(salt: Buffer, position: number, payload: Uint8Array): Buffer {
  const place = Buffer.alloc(8)
  place.writeBigUInt64BE(BigInt(position))
  return checksumOf(salt, place, payload)
}

/**
 * Yields the frames in order, until one is incomplete or damaged.
 *
 * @param withRuns false leaves out the block operations, which are most of the work
 */
export async function* readFrames(
  fd: number,
  salt: Buffer,
  start: number,
  { readAt = readAtSync, withRuns = true } = {}
): AsyncGenerator<Frame> {
  const read = readAhead(fd, readAt)
  const pacer = new Pacer()
  for (let at = start; ;) {
    const head = read(at, FRAME_HEAD_BYTES)
    if (head === undefined) return
    const length = head.readUInt32BE(0)
    if (length === 0 || length > FRAME_BYTES_MAX) return
    const payload = read(at + FRAME_HEAD_BYTES, length)
    if (payload === undefined) return
    if (!sumOfFrame(salt, at, payload).equals(head.subarray(4))) return
    at += FRAME_HEAD_BYTES + length
    if (pacer.due(4)) await pacer.pause()
    yield { entries: decodeFrame(payload, withRuns), end: at }
  }
}

/** Returns a reader for rising positions. It gives undefined where the file has too few bytes. */
function readAhead(fd: number, readAt: typeof readAtSync): (at: number, length: number) => Buffer | undefined {
  const { size } = fs.fstatSync(fd)
  let chunk = Buffer.alloc(0)
  let start = 0
  return (at, length) => {
    if (at + length > start + chunk.length) {
      const buffer = Buffer.allocUnsafe(Math.max(length, Math.min(READ_BYTES, size - at)))
      chunk = buffer.subarray(0, readAt(fd, buffer, at))
      start = at
    }
    return at + length > start + chunk.length ? undefined : chunk.subarray(at - start, at - start + length)
  }
}

/** Returns the position after the head. */
export function encodeHead(head: Exclude<Entry, Block> | typeof RUNS, into: Buffer, at: number): number {
  const length = into.write(JSON.stringify(head), at + 2)
  into.writeUInt16BE(length, at)
  return at + 2 + length
}

/** Returns the position after the run. */
export function encodeRun({ index, offset = 0, data }: Block, into: Buffer, at: number): number {
  into.writeUInt32BE(index, at)
  into.writeUInt16BE(offset, at + 4)
  into.writeUInt32BE(data.length, at + 6)
  into.set(data, at + RUN_HEAD_BYTES)
  return at + RUN_HEAD_BYTES + data.length
}

/** The payload is not validated, because its checksum shows that the journal wrote it. */
function decodeFrame(payload: Buffer, withRuns: boolean): Entry[] {
  const headEnd = 2 + payload.readUInt16BE(0)
  const head = JSON.parse(payload.toString('utf8', 2, headEnd)) as Entry | typeof RUNS
  // Storage formats 1 to 3 have a frame for each block.
  if (head.kind === 'block') return [{ ...head, data: payload.subarray(headEnd) }]
  if (head.kind !== 'runs') return [head]
  const runs: Block[] = []
  for (let at = headEnd; withRuns && at < payload.length;) {
    const end = at + RUN_HEAD_BYTES + payload.readUInt32BE(at + 6)
    const data = payload.subarray(at + RUN_HEAD_BYTES, end)
    runs.push({ kind: 'block', index: payload.readUInt32BE(at), offset: payload.readUInt16BE(at + 4), data })
    at = end
  }
  return runs
}
