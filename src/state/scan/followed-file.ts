import type { BigIntStats } from 'node:fs'
import type { WriterCounter, Writers } from '../../system/fanotify.js'
import { hasNoWriter } from '../../system/inotify.js'
import { type FileNode, sameNode } from '../tree/tree.js'
import { hasSameStat, type TrackedFile } from './tracked.js'

/** The bytes from `start` up to `end`, which may lie beyond the file's end. */
export interface ByteRange {
  start: number
  end: number
}

/**
 * A large file whose changes are known by their place. The sandbox logs the ranges, and the kernel's count of writers proves
 * that nobody else wrote. docs/development/storage.md explains why no change is missed.
 */
export class FollowedFile {
  readonly dev: bigint
  readonly ino: bigint
  /** True once the kernel no longer reports on the file. */
  isLost = false
  readonly #counter: WriterCounter
  /** The file equals this node outside `#written`. It is undefined after any change that was not logged. */
  #base: FileNode | undefined
  #written: ByteRange[] = []
  #wasQuiet = false

  constructor({ dev, ino }: BigIntStats, counter: WriterCounter) {
    this.dev = dev
    this.ino = ino
    this.#counter = counter
  }

  /** Compares the writers since the last scan with the log. An empty range says that the contract opened the file for writing. */
  account(logged: readonly ByteRange[]): void {
    const written = logged.filter(({ start, end }) => start < end)
    const writers = this.#takeWriters()
    // The sandbox's init process has made all logged writes, and a process of the contract has closed the file.
    const isExplained =
      writers?.modified === Math.min(1, written.length) && writers.closed <= Math.min(1, logged.length)
    if (!isExplained || this.#written.length > 0) this.forget()
    this.#written = written
  }

  /** Returns where the open file may differ from `last`, or undefined if it must be read whole. Call `hashed` afterwards. */
  takeWritten(fd: number, stat: BigIntStats, last: TrackedFile | undefined): ByteRange[] | undefined {
    const base = this.#base
    const written = this.#written
    this.forget()
    // The order leaves no gap: the lease finds current writers, and the events find those that have finished.
    this.#wasQuiet = hasNoWriter(fd)
    const late = this.#takeWriters()
    if (!this.#wasQuiet || late === undefined || late.modified + late.closed > 0) return undefined
    if (last === undefined || !sameNode(base, last.node)) return undefined
    return written.length > 0 || hasSameStat(last, stat) ? written : undefined
  }

  hashed(node: FileNode): void {
    if (this.#wasQuiet) this.#base = node
  }

  /** This process has just made the scanned file equal to `node`. */
  restored(node: FileNode): void {
    const isOnlyWriter = this.#takeWriters()?.hasOtherProcess === false
    this.#base = isOnlyWriter && this.#base !== undefined ? node : undefined
  }

  forget(): void {
    this.#base = undefined
    this.#written = []
  }

  close(): Promise<void> {
    return this.#counter.close()
  }

  #takeWriters(): Writers | undefined {
    const writers = this.isLost ? undefined : this.#counter.take()
    this.isLost = writers === undefined
    return writers
  }
}
