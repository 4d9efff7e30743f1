/**
 * Finds silent corruption. A scan skips a file whose stat data are unchanged, so it never sees a bit that the disk has
 * flipped. The verifier reads such files again, and compares each block with the hash that the last scan remembers.
 *
 * A pass is cut into slices, and the state may change between them. Each slice therefore takes its hashes from the
 * newest scan. Nothing may write to the directory during a slice.
 */
import fs from 'node:fs'
import { Pacer } from '../../../base/util/pacer.ts'
import { isNotAFile } from '../disk/errors.ts'
import { findTracked, hasSameSnapshotStat, hasSameStat, type TrackedDir, type TrackedFile } from '../scan/tracked.ts'
import { blockCount, type DirNode } from '../tree/tree.ts'
import { BlockSource } from './source.ts'

/** The two copies of the state: the directory that the contract works in, and the snapshot. */
export type StateCopy = 'state' | 'snapshot'

/** One pass over the files of one copy. Files that are added meanwhile were just hashed, and wait for the next pass. */
export class Verifier {
  readonly copy: StateCopy
  /** The files that the last slice has opened. */
  opened: string[] = []
  readonly #dir: string
  readonly #source: BlockSource
  readonly #paths: Iterator<string, undefined>
  /** The file that the pass has reached, and its next block. */
  #path: string | undefined
  #index = 0

  constructor(copy: StateCopy, dir: string, tree: DirNode) {
    this.copy = copy
    this.#dir = dir
    this.#source = new BlockSource(dir)
    this.#paths = listFiles(tree)
    this.#nextFile()
  }

  get isDone(): boolean {
    return this.#path === undefined
  }

  /**
   * Reads up to `blocks` further blocks. After damage or an error, the next call continues with the next file.
   *
   * @returns the path of a damaged file, or null
   */
  async findDamage(tracked: TrackedDir, blocks: number): Promise<string | null> {
    const pacer = new Pacer()
    this.opened = []
    try {
      for (let left = blocks; left > 0 && this.#path !== undefined;) {
        const path = this.#path
        const file = findTracked(tracked, path)
        // A file with other stat data was changed by somebody, and the next scan reads it anyway.
        const node = file?.node.kind === 'file' && this.#isUntouched(path, file) ? file.node : undefined
        if (node !== undefined) this.opened.push(path)
        const count = blockCount(node?.size ?? 0)
        if (this.#index >= count) left--
        for (; node !== undefined && this.#index < count; this.#index++) {
          if (left-- === 0) return null
          if (pacer.due(8)) await pacer.pause()
          if ((await this.#source.read(path, node, this.#index)) !== undefined) continue
          this.#nextFile()
          return path
        }
        this.#nextFile()
        if (pacer.due()) await pacer.pause()
      }
      return null
    } catch (error) {
      this.#nextFile()
      throw error
    } finally {
      this.#source.close()
    }
  }

  #isUntouched(path: string, file: TrackedFile): boolean {
    try {
      const stat = fs.lstatSync(`${this.#dir}/${path}`, { bigint: true })
      return this.copy === 'snapshot' ? hasSameSnapshotStat(path, file, stat) : hasSameStat(file, stat)
    } catch (error) {
      if (isNotAFile(error)) return false
      throw error
    }
  }

  #nextFile(): void {
    this.#path = this.#paths.next().value
    this.#index = 0
  }
}

export function* listFiles(dir: DirNode, prefix = ''): Generator<string, undefined> {
  for (const [name, node] of dir.children) {
    if (node.kind === 'dir') yield* listFiles(node, `${prefix}${name}/`)
    else if (node.kind === 'file') yield prefix + name
  }
}
