/**
 * The snapshot's write-ahead (redo) journal. It is a sequence of groups, each of which holds the file operations of one
 * ledger.
 *
 * A group is open while it is appended. `preserve` ends it with a result mark and syncs it, before the network has
 * agreed. A commit mark then makes it part of the agreed state, or `discard` truncates it. Only the last group can lack
 * its commit mark.
 *
 *     header(A)  operations  result(A, B)  commit(B)  operations  result(B, C)
 *
 * This journal has the committed root B and the preserved root C. journal-frames.ts has the encoding.
 */

import fs from 'node:fs'
import { promisify } from 'node:util'
import type { Hash } from '../../../base/model/index.ts'
import { type FileLoss, WatchedFile } from '../../../base/system/watched-file.ts'
import { replaceFile } from '../../../base/util/durable-file.ts'
import { readAtSync, writeAt } from '../../../base/util/file-io.ts'
import { errorCodeOf } from '../../../base/util/thrown.ts'
import { isUnreadable, toStateError } from '../disk/errors.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import type { Operation } from '../tree/changes.ts'
import {
  createHeader,
  type Entry,
  encodeHead,
  encodeRun,
  FRAME_BYTES_MAX,
  FRAME_HEAD_BYTES,
  type Frame,
  HEADER_BYTES,
  RUN_HEAD_BYTES,
  RUNS,
  readFrames,
  readHeader,
  SUM_BYTES,
  stepsOf,
  sumOfFrame
} from './journal-frames.ts'

const fdatasync = promisify(fs.fdatasync)

const WRITE_BYTES = 1024 * 1024

/** A complete and durable group that waits for its commit mark. */
export interface PreservedGroup {
  base: Hash
  root: Hash
  end: number
}

/**
 * A frame's checksum covers the file's salt and the frame's position, so a torn write or stale bytes are never mistaken
 * for a group.
 */
export class SnapshotJournal {
  readonly #file: string
  #fd: number
  #salt: Buffer
  /** Set once the file has been read, so that a bad sector is met there first. */
  #watched: WatchedFile | undefined
  /** Root of the last committed group, or that of the header. */
  root: Hash
  preserved: PreservedGroup | undefined
  /** What a replay would cost, by `stepsOf`. */
  steps = 0
  /** The offset of the last group that was committed since the file was opened. */
  lastStart = HEADER_BYTES
  /** The end of the last committed group. */
  #end = HEADER_BYTES
  /** Where the next frame of the open group goes. */
  #at = HEADER_BYTES
  readonly #pending = Buffer.allocUnsafeSlow(WRITE_BYTES + 2 * (FRAME_HEAD_BYTES + FRAME_BYTES_MAX))
  #pendingBytes = 0
  /** The offset in `#pending` of the unfinished frame to which runs are being added. */
  #runsAt: number | undefined
  /** The commit mark that no sync has followed yet. After a failed sync it has to be written again. */
  #unsyncedMark: { at: number; bytes: Buffer; isLost: boolean } | undefined
  /** True until the removal of a preserved group is durable. */
  #isCutUnsynced = false
  /** The end of the last readable frame when the file was opened. Frames of an unfinished group count too. */
  #readUntil = HEADER_BYTES
  /** True while the descriptor may refer to a file that has been replaced. */
  #isReplaced = false
  #isLost = false

  private constructor(file: string, fd: number, salt: Buffer, root: Hash) {
    this.#file = file
    this.#fd = fd
    this.#salt = salt
    this.root = root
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
      throw toStateError(error, 'opening the state journal')
    }
  }

  static async #load(file: string, fd: number): Promise<SnapshotJournal | undefined> {
    const header = readHeader(fd)
    if (header === undefined) return undefined
    const journal = new SnapshotJournal(file, fd, header.salt, header.root)
    for await (const { entries, end } of journal.#frames(HEADER_BYTES)) {
      for (const entry of entries) journal.steps += stepsOf(entry)
      journal.#readUntil = end
      const [mark] = entries
      if (mark?.kind === 'result') journal.preserved = { base: mark.base, root: mark.root, end }
      if (mark?.kind !== 'commit') continue
      journal.root = mark.root
      journal.preserved = undefined
      journal.#end = end
    }
    journal.#at = journal.#tail
    return journal
  }

  /** Durably replaces any existing journal with an empty journal. */
  static async create(file: string, root: Hash): Promise<SnapshotJournal> {
    const { salt, bytes } = createHeader(root)
    await replaceFile(file, bytes)
    return new SnapshotJournal(file, fs.openSync(file, 'r+'), salt, root)
  }

  /** True if the file, when it was opened, had bytes after its last valid frame. */
  get hasUnreadableRest(): boolean {
    return fs.fstatSync(this.#fd).size > this.#readUntil
  }

  /** The bytes after the last complete group. */
  *readRest(): Generator<Buffer> {
    for (let at = this.#tail; ; at += WRITE_BYTES) {
      const part = Buffer.alloc(WRITE_BYTES)
      const length = readAtSync(this.#fd, part, at)
      if (length === 0) return
      yield part.subarray(0, length)
    }
  }

  /** Bytes of the groups. */
  get size(): number {
    return this.#tail - HEADER_BYTES
  }

  /** The end of the last complete group. */
  get #tail(): number {
    return this.preserved?.end ?? this.#end
  }

  /** Adds entries to the open group. Call `discard` before a new group. */
  async append(...entries: Entry[]): Promise<void> {
    for (const entry of entries) {
      this.#encode(entry)
      if (this.#pendingBytes >= WRITE_BYTES) await this.#flush()
    }
  }

  /** Completes the open group, without committing it. Durable when it returns; on an error the group does not count. */
  async preserve(base: Hash, root: Hash): Promise<void> {
    await this.#complete({ kind: 'result', base, root })
    this.preserved = { base, root, end: this.#at }
  }

  /** Completes and commits the open group. Durable when it returns; on an error the group does not count. */
  async commit(root: Hash): Promise<void> {
    await this.#complete({ kind: 'commit', root })
    this.#committed(root)
  }

  /** Commits the preserved group. Until the next sync, a power cut can make it a preserved group again. */
  commitPreserved(root: Hash): void {
    this.#encode({ kind: 'commit', root })
    const at = this.#at
    const bytes = Buffer.from(this.#pending.subarray(0, this.#pendingBytes))
    this.#pendingBytes = 0
    // If this fails, the next try overwrites the torn mark.
    for (let done = 0; done < bytes.length;) done += fs.writeSync(this.#fd, bytes, done, undefined, at + done)
    this.#at += bytes.length
    this.#unsyncedMark = { at, bytes, isLost: false }
    this.#committed(root)
  }

  #committed(root: Hash): void {
    this.preserved = undefined
    this.lastStart = this.#end
    this.#end = this.#at
    this.root = root
  }

  /** Makes the last commit durable. */
  async sync(): Promise<void> {
    if (this.#unsyncedMark !== undefined) await this.#sync()
  }

  /** Removes the preserved group durably, so that none of its frames can appear amid the group that takes its place. */
  async discard(): Promise<void> {
    this.#isCutUnsynced ||= this.preserved !== undefined
    if (!this.#isCutUnsynced) return
    this.preserved = undefined
    this.abort()
    await this.#sync()
    this.#isCutUnsynced = false
  }

  /** Drops the open group, and whatever a crash or damage has left of others. */
  abort(): void {
    this.#pendingBytes = 0
    this.#runsAt = undefined
    this.#at = this.#tail
    if (this.#watched === undefined) fs.ftruncateSync(this.#fd, this.#tail)
    else this.#watched.truncate(this.#tail)
  }

  /** Says whether another process has deleted or truncated the file. Only `reset` ends that. */
  findLoss(): FileLoss | null {
    if (this.#isReplaced && !this.#isLost) return null
    this.#watched ??= new WatchedFile(this.#file, this.#fd)
    const kind = this.#watched.findLoss() ?? (this.#watched.size < this.#tail ? 'truncated' : null)
    this.#isLost = kind !== null
    return kind && { path: this.#file, kind }
  }

  /** The operations between two ends of groups. By default, those of all committed groups. */
  async *operations(start = HEADER_BYTES, until = this.#end, withRuns = true): AsyncGenerator<Operation> {
    if (start >= until) return
    for await (const { entries, end } of this.#frames(start, withRuns)) {
      for (const entry of entries) if (entry.kind !== 'commit' && entry.kind !== 'result') yield entry
      if (end >= until) return
    }
  }

  /** The end of the last group that was committed with this root, if any. */
  async findCommit(root: Hash): Promise<number | undefined> {
    let found: number | undefined
    for await (const { entries, end } of this.#frames(HEADER_BYTES, false)) {
      if (entries[0]?.kind === 'commit' && entries[0].root === root) found = end
    }
    return found
  }

  /** The committed operations that name a path. */
  pathOperations(): AsyncGenerator<Operation> {
    return this.operations(HEADER_BYTES, this.#end, false)
  }

  preservedOperations(): AsyncGenerator<Operation> {
    return this.operations(this.#end, this.#tail)
  }

  /** True if the unreadable rest of the file holds a possibly damaged commit mark for `root`. */
  hasLost(root: Hash): boolean {
    const frame = Buffer.alloc(FRAME_BYTES_MAX)
    const mark = frame.subarray(0, encodeHead({ kind: 'commit', root }, frame, 0))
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
    const expected = sumOfFrame(this.#salt, at, payload)
    const half = SUM_BYTES / 2
    return [0, half].some((start) => sum.subarray(start, start + half).equals(expected.subarray(start, start + half)))
  }

  /** True after a failed `reset`. It must be retried before appending, or a restart might miss the new groups. */
  get needsReset(): boolean {
    return this.#isReplaced
  }

  /** Durably empties the journal. The caller must have synced the snapshot at `root`. */
  async reset(): Promise<void> {
    this.#isReplaced = true
    const next = await SnapshotJournal.create(this.#file, this.root)
    fs.closeSync(this.#fd)
    this.#fd = next.#fd
    this.#watched = new WatchedFile(this.#file, this.#fd)
    this.#isLost = false
    this.#salt = next.#salt
    this.#end = HEADER_BYTES
    this.#at = HEADER_BYTES
    this.preserved = undefined
    this.steps = 0
    this.#unsyncedMark = undefined
    this.#isReplaced = false
  }

  close(): void {
    if (this.#fd >= 0) fs.closeSync(this.#fd)
    this.#fd = -1
  }

  /** After a failed sync, the kernel marks the lost pages as clean. Only writing them again gets them to disk. */
  async #writeAgain(): Promise<void> {
    const part = Buffer.alloc(Math.min(WRITE_BYTES, this.size))
    for (let at = HEADER_BYTES; at < this.#tail; at += part.length) {
      const bytes = part.subarray(0, Math.min(part.length, this.#tail - at))
      if (!readFully(this.#fd, bytes, at)) throw new Error(`${this.#file} has become shorter`)
      await writeAt(this.#fd, bytes, at)
    }
    await fdatasync(this.#fd)
  }

  async #complete(mark: Entry): Promise<void> {
    try {
      this.#encode(mark)
      await this.#flush()
      await this.#sync()
    } catch (error) {
      this.abort()
      throw error
    }
  }

  async #sync(): Promise<void> {
    const mark = this.#unsyncedMark
    if (mark?.isLost) await writeAt(this.#fd, mark.bytes, mark.at, BLOCK_BYTES)
    if (mark !== undefined) mark.isLost = true
    await fdatasync(this.#fd)
    this.#unsyncedMark = undefined
  }

  #encode(entry: Entry): void {
    this.steps += stepsOf(entry)
    const runsBytes = this.#pendingBytes - (this.#runsAt ?? 0)
    if (entry.kind !== 'block' || runsBytes + RUN_HEAD_BYTES + entry.data.length > FRAME_BYTES_MAX) this.#endRuns()
    const start = this.#pendingBytes
    if (entry.kind !== 'block') {
      this.#pendingBytes = encodeHead(entry, this.#pending, start + FRAME_HEAD_BYTES)
      this.#endFrame(start)
      return
    }
    const at = this.#runsAt === undefined ? encodeHead(RUNS, this.#pending, start + FRAME_HEAD_BYTES) : start
    this.#runsAt ??= start
    this.#pendingBytes = encodeRun(entry, this.#pending, at)
  }

  #endRuns(): void {
    if (this.#runsAt !== undefined) this.#endFrame(this.#runsAt)
    this.#runsAt = undefined
  }

  #endFrame(start: number): void {
    const payload = this.#pending.subarray(start + FRAME_HEAD_BYTES, this.#pendingBytes)
    this.#pending.writeUInt32BE(payload.length, start)
    sumOfFrame(this.#salt, this.#at + start, payload).copy(this.#pending, start + 4)
  }

  async #flush(): Promise<void> {
    this.#endRuns()
    const bytes = this.#pending.subarray(0, this.#pendingBytes)
    this.#pendingBytes = 0
    await writeAt(this.#fd, bytes, this.#at, BLOCK_BYTES)
    this.#at += bytes.length
  }

  #frames(start: number, withRuns = true): AsyncGenerator<Frame> {
    return readFrames(this.#fd, this.#salt, start, { withRuns })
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

/** Reads synchronously, because frames are small and usually still in the page cache. */
function readFully(fd: number, buffer: Buffer, at: number): boolean {
  return readAtSync(fd, buffer, at) === buffer.length
}
