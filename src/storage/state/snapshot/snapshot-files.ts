/**
 * The file tree of the snapshot, the node's private copy of the last agreed state. This class reads, writes and syncs
 * the files, and remembers their hashes. snapshot.ts decides when, in step with the journal.
 */

import fs from 'node:fs'
import path from 'node:path'
import type { Logger } from 'pino'
import { loadLibc } from '../../../base/system/libc.ts'
import { readAtSync } from '../../../base/util/file-io.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import { SetAside } from '../../../base/util/set-aside.ts'
import { isNotAFile, isUnreadable, toStateError } from '../disk/errors.ts'
import { OPEN_READ, syncPaths } from '../disk/files.ts'
import { NO_LIMITS } from '../disk/limits.ts'
import { adoptTree } from '../scan/adopt.ts'
import { OwnWrites } from '../scan/own-writes.ts'
import { Scanner } from '../scan/scanner.ts'
import { countBytes, findTracked, hasSameSnapshotStat, type TrackedDir, visitWritten } from '../scan/tracked.ts'
import type { Operation } from '../tree/changes.ts'
import type { DirNode } from '../tree/tree.ts'
import { Patches } from './patches.ts'
import { stagingDir } from './staging.ts'
import { replacesEntry, UnreadableFiles } from './unreadable-files.ts'
import { TreeWriter } from './writer.ts'

interface OpenFile {
  path: string
  size: number
  /** Missing if the file cannot be relied on. */
  fd?: number
}

/** The snapshot's directory: what it holds, and which of its files may not be on the disk yet. */
export class SnapshotFiles {
  readonly dir: string
  readonly scratchDir: string
  tracked: TrackedDir
  /** A seqlock counter. It is incremented before and after each write, and so is odd during one. */
  writeSequence = 0
  readonly #metaDir: string
  readonly #unreadable: UnreadableFiles
  /** Paths that were written since the last sync. */
  #touched = new Set<string>()
  /** The file that was read last, which most ledgers change again. */
  #open: OpenFile | undefined

  constructor(metaDir: string, log: Logger, tracked: TrackedDir) {
    this.#metaDir = metaDir
    this.dir = path.join(metaDir, 'snapshot')
    this.scratchDir = path.join(metaDir, 'scratch')
    this.#unreadable = new UnreadableFiles(this.dir, new SetAside(metaDir, log))
    this.tracked = tracked
    fs.mkdirSync(this.dir, { recursive: true })
    fs.mkdirSync(this.scratchDir, { recursive: true })
  }

  async scan(last: TrackedDir | undefined, writes?: OwnWrites): Promise<void> {
    const { dir, scratchDir } = this
    this.close()
    this.tracked = await new Scanner({
      dir,
      scratchDir,
      limits: NO_LIMITS,
      last,
      writes,
      isSnapshot: true,
      unsupported: 'remove',
      onUnreadable: this.#unreadable.beginScan(),
      normalise: 'modes'
    }).run()
  }

  /** Fills `bytes` from a file, with zeros beyond its end. Returns false if the file is damaged, or somebody else has changed it. */
  read(file: string, position: number, bytes: Uint8Array): boolean {
    const { fd, size } = this.#openForReading(file)
    try {
      const length = Math.max(0, Math.min(bytes.length, size - position))
      bytes.fill(0, length)
      return fd !== undefined && readAtSync(fd, bytes.subarray(0, length), position) === length
    } catch (error) {
      if (isUnreadable(error) || isNotAFile(error)) return false
      throw error
    }
  }

  /** Asks the disk for pages that a write-back will patch soon. */
  prefetch(file: string, position: number, length: number): void {
    const { fd } = this.#openForReading(file)
    // To the kernel, a length of 0 means all the rest of the file.
    if (fd !== undefined && length > 0) loadLibc().prefetch?.(fd, position, length)
  }

  /** True if a file of the tracked tree no longer has its stat data. */
  isAltered(file: string): boolean {
    const seen = findTracked(this.tracked, file)
    try {
      return (
        seen === undefined || !hasSameSnapshotStat(file, seen, fs.lstatSync(`${this.dir}/${file}`, { bigint: true }))
      )
    } catch (error) {
      if (isUnreadable(error) || isNotAFile(error)) return true
      throw error
    }
  }

  /** @param repeat any of the operations may have been applied already */
  async write(operations: Iterable<Operation> | AsyncIterable<Operation>, repeat: boolean): Promise<void> {
    const fetchedDir = stagingDir(this.#metaDir)
    const writer = new TreeWriter({ dir: this.dir, scratchDir: this.scratchDir, fetchedDir, repeat })
    this.close()
    this.writeSequence++
    try {
      for await (const operation of operations) {
        if (!this.#unreadable.isEmpty && replacesEntry(operation)) await this.#unreadable.setAside(operation.path)
        this.touch(operation)
        await writer.apply(operation)
      }
    } catch (error) {
      throw toStateError(error, 'writing the state snapshot')
    } finally {
      this.writeSequence++
      writer.close()
    }
  }

  /** Replays operations into files that have just been scanned. Of large files, it then hashes only the written blocks. */
  async replayAndScan(operations: AsyncIterable<Operation>): Promise<void> {
    const patches = new Patches(this.dir, this.tracked)
    await this.write(patches.follow(operations), true)
    const written = patches.finish()
    await this.scan(this.tracked, written.length > 0 ? await OwnWrites.of(written, this.scratchDir) : undefined)
  }

  /** Records that the writes have made the files equal to `tree`. */
  async adopt(tree: DirNode): Promise<void> {
    this.tracked = await adoptTree(this.dir, tree, this.tracked, undefined)
  }

  /** The next sync includes what this operation writes. */
  touch(operation: Operation): void {
    if (operation.kind === 'block') return
    const file = path.join(this.dir, operation.path)
    this.#touched.add(file).add(path.dirname(file))
  }

  /** Syncs the written files, or all files if `isAll` is set because none is known to be durable. */
  async sync(isAll: boolean): Promise<void> {
    if (isAll) await visitWritten(undefined, this.tracked, this.dir, (file) => this.#touched.add(file))
    await syncPaths(this.dir, this.#touched)
    this.#touched = new Set()
  }

  async clearScratch(keep: ReadonlySet<string> = new Set()): Promise<void> {
    for (const name of fs.readdirSync(this.scratchDir)) {
      if (!keep.has(name)) await removeTree(path.join(this.scratchDir, name), this.scratchDir)
    }
  }

  /** Closes the file that was read last. */
  close(): void {
    const fd = this.#open?.fd
    this.#open = undefined
    if (fd !== undefined) fs.closeSync(fd)
  }

  #openForReading(file: string): OpenFile {
    if (this.#open?.path === file) return this.#open
    this.close()
    this.#open = { path: file, size: countBytes(findTracked(this.tracked, file)) }
    try {
      if (!this.isAltered(file)) this.#open.fd = fs.openSync(`${this.dir}/${file}`, OPEN_READ)
    } catch (error) {
      if (!isUnreadable(error) && !isNotAFile(error)) throw error
    }
    return this.#open
  }
}
