/**
 * While a state is copied from peers, its large files are assembled in a staging directory, as their blocks arrive in
 * any order. Once they are complete and synced, the commit renames them into the snapshot.
 */

import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { blake3 } from '../../../base/crypto/index.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import { nullOn } from '../../../base/util/thrown.ts'
import { StateError, toStateError } from '../disk/errors.ts'
import { syncPath, syncPaths } from '../disk/files.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import { hashFile } from '../scan/hash-file.ts'
import { changedBlocks, changedBytes } from '../tree/changes.ts'
import { blockCount, type FileNode } from '../tree/tree.ts'

const writev = promisify(fs.writev)
const { O_RDWR, O_CREAT, O_NOFOLLOW } = fs.constants

/** A sync starts after this many bytes, so that the end of the copy need not wait for all of them. */
const FLUSH_BYTES = 128 * 1024 * 1024
/** Up to this many files are synced one by one. Syncing the file system would needlessly flush the duplicates too. */
const FLUSH_FILES_MAX = 256
/**
 * A name is a path's hash plus random digits. Names are never reused, because an old journal may still refer to them.
 */
const NAME = /^[0-9a-f]{32}\.[0-9a-f]{16}$/
const KEY_DIGITS = 32

/** A staged file that an earlier copy has left, with the hashes of its current content. */
export interface FoundFile {
  name: string
  node: FileNode
}

/** A file of the target state that is being assembled. */
export interface StagedFile {
  readonly path: string
  readonly node: FileNode
  readonly name: string
  /** The content that an earlier copy left. Only differing blocks must be written. */
  readonly found: FileNode | undefined
  /** The bytes that `found` saves from being written. */
  readonly foundBytes: number
  /** True once the file exists with its final size. */
  isMade: boolean
  /** 1 for each block that was written now. */
  readonly written: Uint8Array
  /** Name of a second file with the same content, for the state directory; undefined when there is none. */
  duplicate: string | undefined
}

/** Where the files of a copy are. */
export function stagingDir(metaDir: string): string {
  return path.join(metaDir, 'fetched', 'files')
}

/** Holds the duplicates of staged files, which are moved into the state directory. */
export function duplicatesDir(metaDir: string): string {
  return path.join(metaDir, 'fetched', 'twins')
}

/**
 * Assembles files for the snapshot block by block. A resumed copy hashes the files that it finds, and keeps their
 * correct blocks. A file that the state directory lacks is written twice, which is faster than copying it afterwards.
 * These duplicates are never kept for a later copy.
 */
export class StagingArea {
  readonly dir: string
  readonly found: readonly FoundFile[]
  readonly #duplicatesDir: string
  readonly #foundByKey = new Map<string, FoundFile[]>()
  #flushing: Promise<void> = Promise.resolve()
  #unsynced = new Set<string>()
  #unsyncedBytes = 0

  private constructor(dir: string, duplicates: string, found: FoundFile[]) {
    this.dir = dir
    this.#duplicatesDir = duplicates
    this.found = found
    for (const file of found) {
      const key = file.name.slice(0, KEY_DIGITS)
      this.#foundByKey.getOrInsert(key, []).push(file)
    }
  }

  static async open(metaDir: string, signal: AbortSignal): Promise<StagingArea> {
    const dir = stagingDir(metaDir)
    fs.mkdirSync(dir, { recursive: true })
    const duplicates = duplicatesDir(metaDir)
    await removeTree(duplicates, dir)
    fs.mkdirSync(duplicates)
    const found: FoundFile[] = []
    const pacer = new Pacer()
    for (const name of fs.readdirSync(dir)) {
      signal.throwIfAborted()
      if (pacer.due()) await pacer.pause()
      const file = path.join(dir, name)
      const stat = fs.lstatSync(file, { throwIfNoEntry: false })
      const node = stat?.isFile() && NAME.test(name) ? await readNode(file, name, pacer) : undefined
      if (node === undefined) await removeTree(file, dir)
      else found.push({ name, node })
    }
    return new StagingArea(dir, duplicates, found)
  }

  /**
   * Returns the staged file for `node` at `at`. A file from an earlier copy is resumed.
   *
   * @param needsDuplicate true if the state directory also needs the file
   */
  claim(at: string, node: FileNode, needsDuplicate: boolean): StagedFile {
    const key = keyOf(at)
    const { found, foundBytes } = this.#findClosest(key, node)
    // Truncating now frees space that the copy may need to complete.
    if (found !== undefined && found.node.size > node.size) {
      fs.truncateSync(path.join(this.dir, found.name), node.size)
    }
    const name = found?.name ?? `${key}.${randomBytes(8).toString('hex')}`
    const duplicate = needsDuplicate && found === undefined && node.size > 0 ? name : undefined
    const written = new Uint8Array(blockCount(node.size))
    return { path: at, node, name, found: found?.node, foundBytes, isMade: false, written, duplicate }
  }

  /** Writes adjacent verified blocks, from block `first` on. */
  async write(file: StagedFile, first: number, blocks: Uint8Array[]): Promise<void> {
    const isNew = !file.isMade
    const fd = this.#open(file)
    // Both writes run in parallel, because each may wait for the disk.
    const [bytes] = await Promise.all([
      writeBlocks(fd, file.node, first, blocks),
      this.#writeDuplicate(file, first, blocks, isNew)
    ])
    file.written.fill(1, first, first + blocks.length)
    this.#unsyncedBytes += bytes
    this.#unsynced.add(path.join(this.dir, file.name))
    if (this.#unsyncedBytes >= FLUSH_BYTES) this.#flushSoon()
  }

  /** Checks that every block was written, and makes the files durable. */
  async finish(files: readonly StagedFile[]): Promise<void> {
    const pacer = new Pacer()
    for (const file of files) {
      for (const index of changedBlocks(file.node, file.found)) {
        if (pacer.due()) await pacer.pause()
        if (file.written[index] === 1) continue
        throw new StateError('unavailable', `block ${index} of ${JSON.stringify(file.path)} is missing: copy again`)
      }
      if (pacer.due()) await pacer.pause()
      // A file of only zeros was never written, so it does not exist yet and has no duplicate.
      const isBare = !file.isMade
      if (isBare) {
        fs.closeSync(this.#open(file))
        file.duplicate = undefined
      }
      // An earlier copy may have ended before its sync.
      if (isBare || file.found !== undefined) this.#unsynced.add(path.join(this.dir, file.name))
    }
    await this.#flushing
    await this.#sync(this.#unsynced)
    await syncPath(this.dir)
  }

  /** Removes found files that `keep` does not name, as long as they take more than `bytes`. */
  async trim(keep: ReadonlySet<string>, bytes: number): Promise<void> {
    let total = 0
    for (const { name, node } of this.found) {
      if (keep.has(name)) continue
      total += node.size
      if (total > bytes) await fs.promises.rm(path.join(this.dir, name), { force: true })
    }
  }

  /** Waits for what is still being written to the disk. Duplicates that were not moved into place are removed. */
  async close(): Promise<void> {
    await this.#flushing.catch(() => undefined)
    await removeTree(this.#duplicatesDir, this.dir)
  }

  /**
   * Returns the found file that saves the most writing, and the bytes saved. A file that saves nothing is left alone,
   * because another path may need its blocks after a rename.
   */
  #findClosest(key: string, node: FileNode): { found: FoundFile | undefined; foundBytes: number } {
    const files = this.#foundByKey.get(key) ?? []
    const allBytes = files.length === 0 ? 0 : changedBytes(node, undefined)
    let found: FoundFile | undefined
    let foundBytes = 0
    for (const file of files) {
      const bytes = allBytes - changedBytes(node, file.node)
      if (bytes <= foundBytes) continue
      found = file
      foundBytes = bytes
    }
    return { found, foundBytes }
  }

  /** A duplicate is optional. If the disk is full, the file is restored from the snapshot instead. */
  async #writeDuplicate(file: StagedFile, first: number, blocks: Uint8Array[], isNew: boolean): Promise<void> {
    if (file.duplicate === undefined) return
    const full = path.join(this.#duplicatesDir, file.duplicate)
    try {
      await writeBlocks(openSized(full, isNew ? file.node.size : undefined), file.node, first, blocks)
    } catch (error) {
      file.duplicate = undefined
      fs.rmSync(full, { force: true })
      if (toStateError(error, 'copying the state').code !== 'disk-full') throw error
    }
  }

  #open(file: StagedFile): number {
    const fd = openSized(path.join(this.dir, file.name), file.isMade ? undefined : file.node.size)
    file.isMade = true
    return fd
  }

  /** After a failed sync the content is fetched again, because a later sync would falsely succeed. */
  async #sync(paths: ReadonlySet<string>): Promise<void> {
    try {
      await syncPaths(this.dir, paths, FLUSH_FILES_MAX)
    } catch (error) {
      for (const file of paths) fs.rmSync(file, { force: true })
      throw error
    }
  }

  #flushSoon(): void {
    const paths = this.#unsynced
    this.#unsynced = new Set()
    this.#unsyncedBytes = 0
    this.#flushing = this.#flushing.then(() => this.#sync(paths))
    this.#flushing.catch(() => undefined)
  }
}

/** Hashes a staged file. Returns undefined if the disk cannot read it. */
async function readNode(file: string, name: string, pacer: Pacer): Promise<FileNode | undefined> {
  return (await hashFile(file, name, pacer).catch(nullOn('EIO')))?.node
}

/** Keys a staged file by path instead of content, so that a copy of a newer state can reuse it. */
function keyOf(at: string): string {
  return blake3(Buffer.from(at)).toString('hex', 0, KEY_DIGITS / 2)
}

/** Opens or creates a file for writing, and truncates or extends it to `size` if that is given. */
function openSized(full: string, size: number | undefined): number {
  const fd = fs.openSync(full, O_RDWR | O_CREAT | O_NOFOLLOW, 0o600)
  if (size === undefined) return fd
  try {
    fs.ftruncateSync(fd, size)
    return fd
  } catch (error) {
    fs.closeSync(fd)
    throw error
  }
}

/** Writes blocks that follow each other and closes the file. @returns bytes written */
async function writeBlocks(fd: number, node: FileNode, first: number, blocks: Uint8Array[]): Promise<number> {
  const start = first * BLOCK_BYTES
  try {
    let at = start
    const isSmall = node.size <= BLOCK_BYTES
    for (let rest = blocks; rest.length > 0;) {
      const count = isSmall ? fs.writevSync(fd, rest, at) : (await writev(fd, rest, at)).bytesWritten
      at += count
      rest = dropBytes(rest, count)
    }
    return at - start
  } finally {
    fs.closeSync(fd)
  }
}

/** What is left of some buffers after their first `count` bytes. */
function dropBytes(buffers: Uint8Array[], count: number): Uint8Array[] {
  let skip = count
  const rest: Uint8Array[] = []
  for (const buffer of buffers) {
    if (skip >= buffer.length) skip -= buffer.length
    else {
      rest.push(buffer.subarray(skip))
      skip = 0
    }
  }
  return rest
}
