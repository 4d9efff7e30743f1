import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { promisify } from 'node:util'
import { replaceFile } from '../../base/durable-file.js'
import { errorCodeOf } from '../../base/thrown.js'
import { blake3, CHECKSUM_BYTES, checksumOf } from '../../crypto/index.js'
import type { Hash } from '../../model/index.js'
import { isUnreadable, toStateError } from '../disk/errors.js'
import { readAtSync, writeAt } from '../disk/file-io.js'
import { BLOCK_BYTES, LINK_BYTES_MAX, PATH_BYTES_MAX } from '../disk/limits.js'
import { Pacer } from '../disk/pacer.js'
import type { Operation } from '../tree/changes.js'

const fdatasync = promisify(fs.fdatasync)

const MAGIC = Buffer.from('hp-p2p state journal 1\n')
const SALT_BYTES = 16
const SUM_BYTES = CHECKSUM_BYTES
/** Magic, salt, root, checksum. */
const HEADER_BYTES = MAGIC.length + SALT_BYTES + 32 + SUM_BYTES
/** Length of the payload, checksum. */
const FRAME_HEAD_BYTES = 4 + SUM_BYTES
const FRAME_BYTES_MAX = BLOCK_BYTES + 6 * (PATH_BYTES_MAX + LINK_BYTES_MAX) + 1024
const WRITE_BYTES = 1024 * 1024
/** Frames are read and written many at once, because a buffer and a system call for each cost more than its bytes. */
const READ_BYTES = 256 * 1024

/** Ends a group of operations: from here on the snapshot stands for `root`. */
interface CommitMark {
  kind: 'commit'
  root: Hash
}

/**
 * The write-ahead journal of the snapshot: groups of operations, each closed by the root that they lead to. A group
 * counts once its closing frame is on the disk. Frames are chained by a checksum over the file's salt and their
 * position, so a torn write or old bytes are never taken for a group.
 */
export class SnapshotJournal {
  readonly #file: string
  #fd: number
  #salt: Buffer
  /** Root of the last complete group, or that of the header. */
  root: Hash
  /** Where the next group starts. */
  #end: number
  /** Where the next frame of the open group goes. */
  #at: number
  readonly #pending = Buffer.allocUnsafeSlow(WRITE_BYTES + FRAME_HEAD_BYTES + FRAME_BYTES_MAX)
  #pendingBytes = 0
  /** The end of the last readable frame when the file was opened. Frames of an unfinished group count too. */
  #readUntil = HEADER_BYTES
  /** True while the descriptor may refer to a file that has been replaced. */
  #isReplaced = false

  private constructor(file: string, fd: number, salt: Buffer, root: Hash, end: number) {
    this.#file = file
    this.#fd = fd
    this.#salt = salt
    this.root = root
    this.#end = end
    this.#at = end
  }

  /**
   * Returns undefined if the journal is missing or unreadable, or has a damaged header. Bytes after the last complete
   * group stay in the file, so call `abort` before appending.
   */
  static async open(file: string): Promise<SnapshotJournal | undefined> {
    const fd = openIfThere(file)
    if (fd === undefined) return undefined
    try {
      const journal = await SnapshotJournal.#load(file, fd).catch((error: unknown) => {
        if (isUnreadable(error)) return undefined
        throw error
      })
      if (journal === undefined) fs.closeSync(fd)
      // A killed process may have left a group only in the page cache. The group must be durable before its changes
      // are. If rewriting fails, the journal is kept, because it is the only record of an interrupted commit.
      else if (journal.size > 0) await journal.#writeAgain()
      return journal
    } catch (error) {
      fs.closeSync(fd)
      throw toStateError(error, 'opening the journal of the state')
    }
  }

  static async #load(file: string, fd: number): Promise<SnapshotJournal | undefined> {
    const header = Buffer.alloc(HEADER_BYTES)
    if (!readFully(fd, header, 0) || !hasValidHeader(header)) return undefined
    const salt = Buffer.from(header.subarray(MAGIC.length, MAGIC.length + SALT_BYTES))
    const root = header.toString('hex', MAGIC.length + SALT_BYTES, MAGIC.length + SALT_BYTES + 32)
    const journal = new SnapshotJournal(file, fd, salt, root, HEADER_BYTES)
    for await (const { operation, end } of journal.#frames(HEADER_BYTES)) {
      journal.#readUntil = end
      if (operation.kind !== 'commit') continue
      journal.root = operation.root
      journal.#end = end
    }
    journal.#at = journal.#end
    return journal
  }

  /** Durably replaces any existing journal with an empty journal. */
  static async create(file: string, root: Hash): Promise<SnapshotJournal> {
    const salt = randomBytes(SALT_BYTES)
    const body = Buffer.concat([MAGIC, salt, Buffer.from(root, 'hex')])
    await replaceFile(file, Buffer.concat([body, blake3(body).subarray(0, SUM_BYTES)]))
    return new SnapshotJournal(file, fs.openSync(file, 'r+'), salt, root, HEADER_BYTES)
  }

  /** True if the file, as it was opened, goes on with bytes that are no frame. */
  get hasUnreadableRest(): boolean {
    return fs.fstatSync(this.#fd).size > this.#readUntil
  }

  /** The bytes after the last complete group. */
  *readRest(): Generator<Buffer> {
    for (let at = this.#end; ; at += WRITE_BYTES) {
      const part = Buffer.alloc(WRITE_BYTES)
      const length = readAtSync(this.#fd, part, at)
      if (length === 0) return
      yield part.subarray(0, length)
    }
  }

  /** Bytes of the groups. */
  get size(): number {
    return this.#end - HEADER_BYTES
  }

  /** Adds an operation to the open group. */
  async append(operation: Operation | CommitMark): Promise<void> {
    const start = this.#pendingBytes
    const payload = encodeOperation(operation, this.#pending.subarray(start + FRAME_HEAD_BYTES))
    this.#pending.writeUInt32BE(payload.length, start)
    this.#checksum(this.#at + start, payload).copy(this.#pending, start + 4)
    this.#pendingBytes += FRAME_HEAD_BYTES + payload.length
    if (this.#pendingBytes >= WRITE_BYTES) await this.#flush()
  }

  /** Closes the open group. Durable when it returns; on an error the group does not count. */
  async commit(root: Hash): Promise<void> {
    try {
      await this.append({ kind: 'commit', root })
      await this.#flush()
      await fdatasync(this.#fd)
    } catch (error) {
      this.abort()
      throw error
    }
    this.#end = this.#at
    this.root = root
  }

  /** Drops the open group, and whatever a crash or damage has left of others. */
  abort(): void {
    this.#pendingBytes = 0
    this.#at = this.#end
    fs.ftruncateSync(this.#fd, this.#end)
  }

  /** The operations of complete groups, from `start` (a former `end`, or the first). */
  async *operations(start = HEADER_BYTES): AsyncGenerator<Operation> {
    for await (const { operation, end } of this.#frames(start)) {
      if (operation.kind !== 'commit') yield operation
      if (end >= this.#end) return
    }
  }

  /** True if damaged groups that led to `root` follow the last complete group. */
  hasLost(root: Hash): boolean {
    const mark = encodeOperation({ kind: 'commit', root }, Buffer.alloc(FRAME_BYTES_MAX))
    const rootAt = mark.indexOf(root)
    // Matching half of the root is enough, because the damage may lie in the other half.
    const halves = [rootAt, rootAt + 32].map((start) => ({ start, name: mark.subarray(start, start + 32) }))
    const { size } = fs.fstatSync(this.#fd)
    const part = Buffer.alloc(WRITE_BYTES)
    for (let at = this.#end; at < size; at += part.length - 32) {
      const found = part.subarray(0, fs.readSync(this.#fd, part, 0, part.length, at))
      for (const { start, name } of halves) {
        for (let i = found.indexOf(name); i >= 0; i = found.indexOf(name, i + 1)) {
          if (this.#hasSumOf(mark, at + i - start - FRAME_HEAD_BYTES)) return true
        }
      }
    }
    return false
  }

  /** State files can contain any root, but cannot forge a frame's checksum. Matching half of it is enough. */
  #hasSumOf(payload: Buffer, at: number): boolean {
    if (at < this.#end) return false
    const sum = Buffer.alloc(SUM_BYTES)
    if (!readFully(this.#fd, sum, at + FRAME_HEAD_BYTES - SUM_BYTES)) return false
    const expected = this.#checksum(at, payload)
    const half = SUM_BYTES / 2
    return [0, half].some((start) => sum.subarray(start, start + half).equals(expected.subarray(start, start + half)))
  }

  /** Position after the last complete group. */
  get end(): number {
    return this.#end
  }

  /** True after a failed `reset`. It must be retried before appending, or a restart might miss the new groups. */
  get needsReset(): boolean {
    return this.#isReplaced
  }

  /** Forgets all groups: the snapshot is on the disk as `root`. Durable when it returns. */
  async reset(): Promise<void> {
    this.#isReplaced = true
    const next = await SnapshotJournal.create(this.#file, this.root)
    fs.closeSync(this.#fd)
    this.#fd = next.#fd
    this.#salt = next.#salt
    this.#end = HEADER_BYTES
    this.#at = HEADER_BYTES
    this.#isReplaced = false
  }

  close(): void {
    if (this.#fd >= 0) fs.closeSync(this.#fd)
    this.#fd = -1
  }

  /** After a failed sync, the kernel marks the lost pages as clean. Only writing them again gets them to disk. */
  async #writeAgain(): Promise<void> {
    const part = Buffer.alloc(Math.min(WRITE_BYTES, this.size))
    for (let at = HEADER_BYTES; at < this.#end; at += part.length) {
      const bytes = part.subarray(0, Math.min(part.length, this.#end - at))
      if (!readFully(this.#fd, bytes, at)) throw new Error(`${this.#file} has become shorter`)
      await writeAt(this.#fd, bytes, at)
    }
    await fdatasync(this.#fd)
  }

  #checksum(position: number, payload: Uint8Array): Buffer {
    const place = Buffer.alloc(8)
    place.writeBigUInt64BE(BigInt(position))
    return checksumOf(this.#salt, place, payload)
  }

  async #flush(): Promise<void> {
    const bytes = this.#pending.subarray(0, this.#pendingBytes)
    this.#pendingBytes = 0
    await writeAt(this.#fd, bytes, this.#at, BLOCK_BYTES)
    this.#at += bytes.length
  }

  /** Frames in order until one is incomplete or damaged. */
  async *#frames(start: number): AsyncGenerator<{ operation: Operation | CommitMark; end: number }> {
    const read = readAhead(this.#fd)
    const pacer = new Pacer()
    for (let at = start; ; ) {
      const head = read(at, FRAME_HEAD_BYTES)
      if (head === undefined) return
      const length = head.readUInt32BE(0)
      if (length === 0 || length > FRAME_BYTES_MAX) return
      const payload = read(at + FRAME_HEAD_BYTES, length)
      if (payload === undefined) return
      if (!this.#checksum(at, payload).equals(head.subarray(4))) return
      at += FRAME_HEAD_BYTES + length
      if (pacer.due(4)) await pacer.pause()
      yield { operation: decodeOperation(payload), end: at }
    }
  }
}

function openIfThere(file: string): number | undefined {
  try {
    return fs.openSync(file, 'r+')
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return undefined
    throw error
  }
}

function hasValidHeader(header: Buffer): boolean {
  const body = header.subarray(0, HEADER_BYTES - SUM_BYTES)
  if (!header.subarray(0, MAGIC.length).equals(MAGIC)) return false
  return blake3(body)
    .subarray(0, SUM_BYTES)
    .equals(header.subarray(HEADER_BYTES - SUM_BYTES))
}

/** Reads synchronously, because frames are small and usually still in the page cache. */
function readFully(fd: number, buffer: Buffer, at: number): boolean {
  return readAtSync(fd, buffer, at) === buffer.length
}

/** Returns a reader for rising positions. It gives undefined where the file has too few bytes. */
function readAhead(fd: number): (at: number, length: number) => Buffer | undefined {
  const { size } = fs.fstatSync(fd)
  let [chunk, start] = [Buffer.alloc(0), 0]
  return (at, length) => {
    if (at + length > start + chunk.length) {
      const buffer = Buffer.allocUnsafe(Math.max(length, Math.min(READ_BYTES, size - at)))
      chunk = buffer.subarray(0, readAtSync(fd, buffer, at))
      start = at
    }
    return at + length > start + chunk.length ? undefined : chunk.subarray(at - start, at - start + length)
  }
}

/** Length of the head, the operation without its data as JSON, the data. Returns the part of `into` that holds them. */
function encodeOperation(operation: Operation | CommitMark, into: Buffer): Buffer {
  const data = operation.kind === 'block' ? operation.data : undefined
  const json = data === undefined ? JSON.stringify(operation) : JSON.stringify({ ...operation, data: undefined })
  const headEnd = 2 + into.write(json, 2)
  into.writeUInt16BE(headEnd - 2)
  if (data !== undefined) into.set(data, headEnd)
  return into.subarray(0, headEnd + (data?.length ?? 0))
}

/** The payload is not validated, because its checksum shows that the journal wrote it. */
function decodeOperation(payload: Buffer): Operation | CommitMark {
  const headEnd = 2 + payload.readUInt16BE(0)
  const operation = JSON.parse(payload.toString('utf8', 2, headEnd)) as Operation | CommitMark
  return operation.kind === 'block' ? { ...operation, data: payload.subarray(headEnd) } : operation
}
