import type { BigIntStats } from 'node:fs'
import { WriterCounter } from '../../system/fanotify.js'
import { type ByteRange, FollowedFile } from './followed-file.js'
import { findTracked, hasSameStat, type TrackedDir, type TrackedFile } from './tracked.js'

/** Reading a smaller file costs little more than logging its writes. */
const LARGE_FILE_BYTES = 32 * 1024 * 1024
const FILES_MAX = 16
/** One stop of the contract takes about as long as reading and hashing this much. */
const BYTES_PER_STOP = 8 * 1024
/** Logging pauses once a run of logs that did not pay has cost as much as this many whole reads. */
const LOSSES_MAX = 4
export const PAUSE_EXECUTIONS = 64
/** A file that has not changed for this many scans gives its place to another. */
const IDLE_SCANS = 64
/** A file that has not changed for this many scans is no longer worth any log. */
const FORGOTTEN_SCANS = 1024

type LoggedRange = ByteRange & { file: number }

/** Asks the sandbox where one execution writes. The contract runner takes it as its `WriteLog`. */
export interface WriteRequest {
  files: { dev: bigint; ino: bigint }[]
  report(ranges: LoggedRange[] | null, stops: number): void
}

/** Chooses the large files whose writes are logged: those that a scan has found changed in place. */
export class WriteTracker {
  /** The size of all followed files. */
  bytes = 0
  readonly #largeBytes: number
  readonly #files = new Map<string, { file: FollowedFile; changedAt: number }>()
  /** The request since the last scan. A report that comes after a scan is ignored. */
  #log: { files: FollowedFile[]; ranges: LoggedRange[]; stops: number } | undefined
  /** A store that is never asked for a log follows no file. */
  #isWanted = false
  #stops = 0
  #scans = 0
  #losses = 0
  #pause = 0
  #closing: Promise<unknown> = Promise.resolve()

  constructor(largeBytes = LARGE_FILE_BYTES) {
    this.#largeBytes = largeBytes
  }

  request(): WriteRequest | undefined {
    this.#isWanted = true
    if (this.#files.size === 0 || this.#pause-- > 0) return undefined
    const log = { files: [...this.#files.values()].map(({ file }) => file), ranges: [], stops: 0 }
    this.#log = log
    return { files: log.files, report: (ranges, stops) => void Object.assign(log, { ranges: ranges ?? [], stops }) }
  }

  beginScan(): void {
    const log = this.#log
    this.#log = undefined
    this.#stops = log?.stops ?? 0
    this.#scans++
    for (const { file } of this.#files.values()) {
      file.account(log?.ranges.filter((range) => log.files[range.file] === file) ?? [])
    }
  }

  /** The scan is about to read this open file. Returns its follower, if it has or deserves one. */
  follow(path: string, fd: number, stat: BigIntStats, last: TrackedFile | undefined): FollowedFile | undefined {
    if (!this.#isWanted || stat.size < this.#largeBytes) return undefined
    const isChangedInPlace = last?.ino === stat.ino && !hasSameStat(last, stat)
    const known = this.#files.get(path)
    if (known?.file.ino === stat.ino && known.file.dev === stat.dev) {
      if (isChangedInPlace) known.changedAt = this.#scans
      return known.file
    }
    this.#drop(path)
    const counter = isChangedInPlace && this.#makeRoom() ? WriterCounter.open(fd) : undefined
    if (counter === undefined) return undefined
    const file = new FollowedFile(stat, counter)
    this.#files.set(path, { file, changedAt: this.#scans })
    return file
  }

  endScan(top: TrackedDir, hashedBytes: number): void {
    this.bytes = 0
    for (const [path, { file, changedAt }] of this.#files) {
      const node = this.#nodeOf(top, path, file)
      if (node === undefined || file.isLost || this.#scans - changedAt > FORGOTTEN_SCANS) this.#drop(path)
      else this.bytes += node.size
    }
    if (this.#stops === 0) return
    const relativeCost = (this.#stops * BYTES_PER_STOP + hashedBytes) / Math.max(this.bytes, LARGE_FILE_BYTES)
    this.#losses = relativeCost > 1 ? this.#losses + relativeCost : 0
    if (this.#losses >= LOSSES_MAX) this.#pause = PAUSE_EXECUTIONS
  }

  /** The store has just made the scanned directory equal to `top`. */
  restored(top: TrackedDir): void {
    for (const [path, { file }] of this.#files) {
      const node = this.#nodeOf(top, path, file)
      if (node === undefined) this.#drop(path)
      else file.restored(node)
    }
  }

  /** Makes the next scan read every changed file whole. */
  forget(): void {
    for (const { file } of this.#files.values()) file.forget()
  }

  async close(): Promise<void> {
    for (const path of this.#files.keys()) this.#drop(path)
    await this.#closing
  }

  #nodeOf(top: TrackedDir, path: string, file: FollowedFile) {
    const { ino, node } = findTracked(top, path) ?? {}
    return ino === file.ino && node?.kind === 'file' && node.size >= this.#largeBytes ? node : undefined
  }

  #makeRoom(): boolean {
    for (const [path, { changedAt }] of this.#files) {
      if (this.#files.size === FILES_MAX && this.#scans - changedAt > IDLE_SCANS) this.#drop(path)
    }
    return this.#files.size < FILES_MAX
  }

  #drop(path: string): void {
    const closed = this.#files.get(path)?.file.close()
    if (this.#files.delete(path)) this.#closing = this.#closing.then(() => closed)
  }
}
