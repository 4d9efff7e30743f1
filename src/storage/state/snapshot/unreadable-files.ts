import fs from 'node:fs'
import path from 'node:path'
import type { SetAside } from '../../../base/util/set-aside.ts'
import type { Operation } from '../tree/changes.ts'

/** True if the operation removes or replaces whatever is at its path. */
export function replacesEntry(operation: Operation): operation is Exclude<Operation, { kind: 'block' }> {
  return operation.kind === 'file'
    ? operation.base !== 'patch'
    : operation.kind === 'remove' || operation.kind === 'link'
}

/**
 * The files of a tree that its last scan could not read (EIO). They stay in place, because a later read may succeed.
 * When one is about to be replaced, it is moved to the set-aside folder, because it may be the last copy of its data.
 */
export class UnreadableFiles {
  readonly #dir: string
  readonly #aside: SetAside
  readonly #files = new Set<string>()

  constructor(dir: string, aside: SetAside) {
    this.#dir = dir
    this.#aside = aside
  }

  /** Forgets the last scan, and returns the function with which a new scan reports its files. */
  beginScan(): (file: string) => void {
    this.#files.clear()
    return (file) => void this.#files.add(file)
  }

  get isEmpty(): boolean {
    return this.#files.size === 0
  }

  /** Call this before the entry at `replaced` is removed or replaced. */
  async setAside(replaced: string): Promise<void> {
    for (const file of this.#files) {
      if (file !== replaced && !file.startsWith(`${replaced}/`)) continue
      const full = path.join(this.#dir, file)
      if (fs.lstatSync(full, { throwIfNoEntry: false }) !== undefined) {
        await this.#aside.move('state-file', full, `the disk cannot read ${JSON.stringify(full)}, which is replaced`)
      }
      this.#files.delete(file)
    }
  }
}
