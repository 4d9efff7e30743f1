/**
 * Passes the copies of a program on from one experiment of `hp-p2p check` to the next. To copy, hash and remove thousands
 * of files takes longer than most servers take to start.
 *
 * Invariant: a spare copy holds exactly the program's files. So only one that a sandbox has kept read-only is taken back.
 */
import { mkdir, readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { MIRROR_FOLDER } from '../../../adapters/index.ts'
import { ifThere } from '../../../base/util/files.ts'
import { removeTree } from '../../../base/util/remove-tree.ts'
import type { Subject } from './lab.ts'

/** A program whose bin/ can be installed apart from its initial state. */
export interface Installable {
  files: readonly { path: string }[]
  installProgram(dir: string): Promise<void>
  installState(dir: string): Promise<void>
}

/**
 * The adapter's private copy of bin/ (adapters/mirror.ts) moves with bin/. The next adapter compares the two, and repairs
 * the copy, as on a node.
 */
async function move(from: string, to: string): Promise<void> {
  await rename(join(from, 'bin'), join(to, 'bin'))
  await ifThere(rename(join(from, MIRROR_FOLDER), join(to, MIRROR_FOLDER)))
}

export class SpareCopies {
  private readonly folder: string
  /** The files that the spare copies hold. Most settings do not change them. */
  #files: Installable['files'] = []
  readonly #spare: string[] = []
  #count = 0

  /** @param folder holds the copies, on the file system of the node directories */
  constructor(folder: string) {
    this.folder = folder
  }

  lendTo({ files, installProgram, installState }: Installable): Required<Pick<Subject, 'install' | 'giveBack'>> {
    const names = new Set(files.map(({ path }) => path.split('/')[1]))
    return {
      install: async (dir) => {
        await this.#keepOnly(files)
        const spare = this.#spare.pop()
        if (spare === undefined) await installProgram(dir)
        else {
          await removeTree(join(dir, 'bin'), this.folder)
          await move(spare, dir)
        }
        await installState(dir)
      },
      giveBack: async (dir) => {
        await this.#keepOnly(files)
        const spare = join(this.folder, `spare-${this.#count++}`)
        await mkdir(spare)
        await move(dir, spare)
        // The profiling run (adapters/profile.ts) adds a file.
        const added = (await readdir(join(spare, 'bin'))).filter((name) => !names.has(name))
        for (const name of added) await removeTree(join(spare, 'bin', name), this.folder)
        this.#spare.push(spare)
      }
    }
  }

  async #keepOnly(files: Installable['files']): Promise<void> {
    if (files !== this.#files && !isDeepStrictEqual(files, this.#files))
      for (const spare of this.#spare.splice(0)) await removeTree(spare, this.folder)
    this.#files = files
  }
}
