/**
 * Applies file operations (tree/changes.ts) to a directory on disk. Journal replay, write-back, rollback and replicas
 * all write through it. The caller syncs what it has written.
 */

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { writeAt } from '../../../base/util/file-io.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import { copyFile } from '../disk/copy-file.ts'
import { StateError } from '../disk/errors.ts'
import { DIR_MODE, EXECUTABLE_MODE, FILE_MODE, OPEN_CREATE, OPEN_WRITE, syncPath } from '../disk/files.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import type { Operation } from '../tree/changes.ts'
import { checkName } from '../tree/tree.ts'

export interface WriterOptions {
  /** The directory that is changed. */
  dir: string
  /** Holds prepared and temporary files, on the same file system. */
  scratchDir: string
  /** Holds the prepared files whose names begin with "fetched/", on the same file system. */
  fetchedDir?: string
  /**
   * Set for a replay after a crash. Any operation may have been applied already, so parents are checked and created.
   */
  repeat?: boolean
}

/**
 * Applies operations to a directory, and removes entries that are in the way. No symlink is followed, because every
 * parent was either created by an earlier operation or seen to be a directory.
 */
export class TreeWriter {
  readonly #dir: string
  readonly #scratchDir: string
  readonly #fetchedDir: string | undefined
  readonly #repeat: boolean
  readonly #pacer = new Pacer()
  #fd: number | undefined
  #fileSize = 0

  constructor(options: WriterOptions) {
    this.#dir = options.dir
    this.#scratchDir = options.scratchDir
    this.#fetchedDir = options.fetchedDir
    this.#repeat = options.repeat ?? false
  }

  async apply(operation: Operation): Promise<void> {
    if (operation.kind === 'block') {
      await this.#writeAt(operation.index * BLOCK_BYTES + (operation.offset ?? 0), operation.data)
      if (this.#pacer.due(4)) await this.#pacer.pause()
      return
    }
    this.close()
    if (this.#pacer.due()) await this.#pacer.pause()
    const target = this.#resolve(operation.path)
    if (this.#repeat && !this.#prepareParents(operation.path, operation.kind !== 'remove')) return
    const stat = fs.lstatSync(target, { throwIfNoEntry: false })
    if (operation.kind === 'remove') {
      if (stat !== undefined) await removeTree(target, this.#scratchDir)
    } else if (operation.kind === 'dir') {
      if (stat?.isDirectory()) return
      if (stat !== undefined) fs.unlinkSync(target)
      fs.mkdirSync(target)
      fs.chmodSync(target, DIR_MODE)
    } else if (operation.kind === 'link') {
      if (stat !== undefined) await removeTree(target, this.#scratchDir)
      fs.symlinkSync(operation.target, target)
    } else if (operation.base === 'staged') await this.#placeStaged(target, operation, stat)
    else await this.#openFile(target, operation, stat)
  }

  /** Closes the file of the last operation. */
  close(): void {
    if (this.#fd !== undefined) fs.closeSync(this.#fd)
    this.#fd = undefined
  }

  #resolve(relative: string): string {
    for (const part of relative.split('/')) {
      const wrong = checkName(part)
      if (wrong !== undefined) throw new StateError('io', `refusing to write ${JSON.stringify(relative)}: ${wrong}`)
    }
    return `${this.#dir}/${relative}`
  }

  /** Returns whether all parents are directories. With `make`, they are created as needed. */
  #prepareParents(relative: string, make: boolean): boolean {
    let parent = this.#dir
    for (const part of relative.split('/').slice(0, -1)) {
      parent = `${parent}/${part}`
      const stat = fs.lstatSync(parent, { throwIfNoEntry: false })
      if (stat?.isDirectory()) continue
      if (!make) return false
      if (stat !== undefined) fs.unlinkSync(parent)
      fs.mkdirSync(parent)
      fs.chmodSync(parent, DIR_MODE)
    }
    return true
  }

  async #placeStaged(target: string, operation: { staged?: string; executable: boolean }, stat?: fs.Stats) {
    const name = operation.staged ?? ''
    const dir = name.startsWith('fetched/') ? (this.#fetchedDir ?? this.#scratchDir) : this.#scratchDir
    const staged = path.join(dir, path.basename(name))
    // During a replay, the file may have been moved into place already.
    if (fs.lstatSync(staged, { throwIfNoEntry: false }) === undefined) return
    fs.chmodSync(staged, operation.executable ? EXECUTABLE_MODE : FILE_MODE)
    if (stat?.isDirectory()) await removeTree(target, this.#scratchDir)
    fs.renameSync(staged, target)
  }

  async #openFile(
    target: string,
    operation: { base: string; size: number; executable: boolean },
    stat: fs.Stats | undefined
  ): Promise<void> {
    if (stat?.isFile() && operation.base === 'patch') {
      // A file with another hard link is copied first, so that the patch does not show under the other name.
      if (stat.nlink > 1) {
        const copy = path.join(this.#scratchDir, `patched-${randomUUID()}`)
        try {
          await copyFile(target, copy)
          // The journal holds only the patch, so a power cut must not lose the rest of the file.
          await syncPath(copy)
          fs.renameSync(copy, target)
        } catch (error) {
          fs.rmSync(copy, { force: true })
          throw error
        }
      }
      this.#fd = fs.openSync(target, OPEN_WRITE)
    } else {
      if (stat !== undefined) await removeTree(target, this.#scratchDir)
      this.#fd = fs.openSync(target, OPEN_CREATE, 0o600)
    }
    fs.ftruncateSync(this.#fd, operation.size)
    fs.fchmodSync(this.#fd, operation.executable ? EXECUTABLE_MODE : FILE_MODE)
    this.#fileSize = operation.size
  }

  async #writeAt(position: number, data: Uint8Array): Promise<void> {
    const fd = this.#fd
    if (fd === undefined) throw new StateError('io', 'a block without a file')
    // A write to a large file may block, so it uses the thread pool, unless it has only a few pages.
    await writeAt(fd, data, position, this.#fileSize <= BLOCK_BYTES ? BLOCK_BYTES : BLOCK_BYTES / 4)
  }
}
