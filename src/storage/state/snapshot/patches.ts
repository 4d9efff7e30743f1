/**
 * Notes what a replay of the journal writes into large files, so that the scan after it need not read them whole. These
 * are the node's own writes like those for a program, and are relied on under the same conditions (scan/own-writes.ts).
 *
 * One group can hold gigabytes, so only the places of the writes are kept, and the scan reads those blocks.
 */

import fs, { type BigIntStats } from 'node:fs'
import type { WrittenFile } from '../../../base/system/file-writes.ts'
import { isNotAFile } from '../disk/errors.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import { countBytes, findTracked, type TrackedDir } from '../scan/tracked.ts'
import { LARGE_FILE_BYTES, type Operation } from '../tree/changes.ts'

interface Patch {
  before: BigIntStats
  size: number
  blocks: Set<number>
}

/** Stands for whatever was written to a block. It fills no page, so the scan never takes it for the content. */
const SOME_BYTES = new Uint8Array(1)

export class Patches {
  readonly #dir: string
  readonly #tracked: TrackedDir
  /** By path. Undefined for a file that has to be read whole. */
  readonly #files = new Map<string, Patch | undefined>()

  /** @param tracked what `dir` holds before the replay */
  constructor(dir: string, tracked: TrackedDir) {
    this.#dir = dir
    this.#tracked = tracked
  }

  /** Passes the operations on. Each must be applied before the next is taken. */
  async *follow(operations: AsyncIterable<Operation>): AsyncGenerator<Operation> {
    let patch: Patch | undefined
    for await (const operation of operations) {
      if (operation.kind === 'file') patch = this.#open(operation)
      else if (operation.kind === 'block') patch?.blocks.add(operation.index)
      yield operation
    }
  }

  finish(): WrittenFile[] {
    return [...this.#files].flatMap(([name, patch]) => {
      const after = patch && this.#stat(name)
      if (patch === undefined || after === undefined) return []
      const parts = Array.from(patch.blocks, (index) => ({ offset: index * BLOCK_BYTES, bytes: SOME_BYTES }))
      return { name, before: patch.before, after, parts }
    })
  }

  #open({ path, base, size }: Extract<Operation, { kind: 'file' }>): Patch | undefined {
    if (countBytes(findTracked(this.#tracked, path)) < LARGE_FILE_BYTES) return undefined
    const before = this.#files.has(path) ? undefined : this.#stat(path)
    const old =
      before === undefined ? this.#files.get(path) : { before, size: Number(before.size), blocks: new Set<number>() }
    // A file that is made anew, as after a removal, or that is cut and grows again, changes in other blocks too.
    const patch = old !== undefined && base === 'patch' && size >= old.size ? { ...old, size } : undefined
    this.#files.set(path, patch)
    return patch
  }

  #stat(path: string): BigIntStats | undefined {
    try {
      return fs.lstatSync(`${this.#dir}/${path}`, { bigint: true })
    } catch (error) {
      if (isNotAFile(error)) return undefined
      throw error
    }
  }
}
