/**
 * Walks a folder and produces the file list of a program's manifest. The commands that package a project and the node
 * that serves its bin/ to joining nodes both use it, so they agree on which files belong to a program.
 *
 * Secrets and litter are excluded (left-out.ts). A symbolic link to something inside the program stays a link. A link
 * to something outside becomes a copy, if the caller's `checkPublishable` allows its target. "What belongs to a
 * program" in protocols/deploy.md has the full rules.
 */

import fs, { type Stats } from 'node:fs'
import { readdir, realpath } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { statOrNull } from '../../base/util/files.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { describeFile, forEachFile } from './files.ts'
import { findOmission, isLeftOut, isPipScript, isPipScriptFolder, readIncluded } from './left-out.ts'
import {
  byPath,
  CONTRACT_BYTES_MAX,
  CONTRACT_FILES_MAX,
  type ContractFile,
  hasBelow,
  isProgramPath,
  linkEntry,
  PATH_BYTES_MAX
} from './manifest.ts'

export interface ListingOptions {
  /** Says why the file or folder at this real path may not be published, or returns null. */
  checkPublishable(real: string): string | null
  /** Says why the content of this file may not be published, or returns null. */
  checkContent?(real: string): Promise<string | null>
  /** Is called for an entry that cannot belong to a program. The listing continues without it, unless this throws. */
  onProblem(words: string): void
  /** The hidden entries of bin/ that are taken. The default is what the folder itself lists. */
  included?: readonly string[] | undefined
  /** Only the problems and limits are of interest: no file is hashed, and none is listed. */
  skipsContent?: boolean
  signal?: AbortSignal | undefined
}

export interface Listing {
  /** Ascending by path. */
  files: ContractFile[]
  /** Where each entry lies on this machine, by its path in the program. */
  sources: Map<string, string>
  /** The paths that are excluded as likely secrets, or because they are sockets, pipes or devices. */
  leftOut: string[]
}

/**
 * Describes the program whose bin/ is the folder `source`, or that is the single file `source`. No content is read before
 * the limits are checked.
 *
 * @throws NodeError if the program is too large
 */
export function listProgram(source: string, options: ListingOptions): Promise<Listing> {
  return new Lister(source, options).list()
}

interface Entry {
  /** The path in the program, such as bin/main.js. */
  path: string
  /** The path on this machine. Only its last component may be a link. */
  place: string
}

type Link = Entry & { link: string }

/** A manifest lists no empty folder, so a link to one would lead nowhere. Dropping a link may empty another folder. */
function withoutDanglingLinks(links: Link[], files: ReadonlySet<string>): Link[] {
  const paths = [...files, ...links.map(({ path }) => path)].sort()
  const kept = links.filter(({ link }) => files.has(link) || hasBelow(paths, link))
  return kept.length === links.length ? kept : withoutDanglingLinks(kept, files)
}

class Lister {
  private readonly source: string
  private readonly options: ListingOptions
  readonly #files = new Map<string, string>()
  readonly #links: Link[] = []
  /** Links wait until all real folders are known. */
  readonly #waiting: Entry[] = []
  /** The program's path of each real folder that is taken whole: bin/, and the folders that links bring in. */
  readonly #folders = new Map<string, string>()
  readonly #leftOut: string[] = []
  #included: readonly string[] = []
  #bytes = 0

  constructor(source: string, options: ListingOptions) {
    this.source = source
    this.options = options
  }

  async list(): Promise<Listing> {
    const found = await statOrNull(this.source)
    this.#included = this.options.included ?? (found?.isDirectory() ? await readIncluded(this.source) : [])
    if (found?.isDirectory()) await this.#addWhole({ path: 'bin', place: await realpath(this.source) })
    else if (found !== null) await this.#addSingleFile(found)
    for (const entry of this.#waiting) await this.#addLink(entry)
    const files: ContractFile[] = []
    await forEachFile([...this.#files], async ([path, place]) => {
      this.options.signal?.throwIfAborted()
      const unreadable = (error: unknown) => this.#reportUnreadable(place, error)
      const refusal = this.options.checkContent ? await this.options.checkContent(place).catch(unreadable) : null
      if (typeof refusal === 'string') this.options.onProblem(`${place} ${refusal}`)
      if (refusal !== null || this.options.skipsContent) return
      await describeFile(path, place).then((file) => files.push(file), unreadable)
    })
    const links = withoutDanglingLinks(this.#links, new Set(files.map(({ path }) => path)))
    return {
      files: [...files, ...links.map(({ path, link }) => linkEntry(path, link))].sort(byPath),
      sources: new Map([...this.#files, ...links.map(({ path, place }) => [path, place] as const)]),
      leftOut: this.#leftOut.sort()
    }
  }

  async #addSingleFile(found: Stats): Promise<void> {
    const path = `bin/${basename(this.source)}`
    if (isLeftOut(path)) this.options.onProblem(`${this.source} has the name of a hidden or temporary file: rename it`)
    else if (this.#isNameValid({ path, place: this.source })) this.#addFile(path, await realpath(this.source), found)
  }

  async #addWhole(folder: Entry): Promise<void> {
    this.#folders.set(folder.place, folder.path)
    await this.#addFolder(folder, false)
  }

  async #addFolder(folder: Entry, holdsPipScripts: boolean): Promise<void> {
    this.options.signal?.throwIfAborted()
    const found = await readdir(folder.place, { withFileTypes: true }).catch((error: unknown) => {
      this.#reportUnreadable(folder.place, error)
      return []
    })
    const names = found.map(({ name }) => name)
    const files: Entry[] = []
    // The order decides which of two links to one outer folder becomes the copy.
    for (const each of found.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const entry = { path: `${folder.path}/${each.name}`, place: join(folder.place, each.name) }
      const omission = findOmission(entry.path, this.#included)
      if (omission === 'secret') this.#leftOut.push(entry.path)
      if (omission !== null || !this.#isNameValid(entry)) continue
      if (each.isSymbolicLink()) this.#waiting.push(entry)
      else if (each.isDirectory()) await this.#addFolder(entry, isPipScriptFolder(each.name, names))
      else files.push(entry)
    }
    await forEachFile(files, async ({ path, place }) => {
      const info = this.#examine(place)
      if (info === undefined || (holdsPipScripts && info.isFile() && (await isPipScript(place)))) return
      this.#addFile(path, place, info)
    })
  }

  #examine(place: string): Stats | undefined {
    try {
      return fs.statSync(place)
    } catch (error) {
      return this.#reportUnreadable(place, error)
    }
  }

  #addFile(path: string, real: string, info: Stats): void {
    const refusal = this.options.checkPublishable(real)
    if (refusal !== null) this.options.onProblem(`${real} ${refusal}`)
    else if (!info.isFile()) this.#leftOut.push(path)
    else {
      this.#files.set(path, real)
      this.#bytes += info.size
      this.#checkLimits()
    }
  }

  async #addLink({ path, place }: Entry): Promise<void> {
    const refuse = (why: string) => this.options.onProblem(`the link ${place} ${why}`)
    const real = await realpath(place).catch(() => null)
    const info = real === null ? null : await statOrNull(real)
    if (real === null || info === null) return refuse('is broken: fix or remove it')
    const link = this.#findInProgram(real)
    if (link === 'bin' || (link === null && `${place}/`.startsWith(`${real}/`)))
      return refuse('leads to a folder that contains it: remove it')
    const refusal = this.options.checkPublishable(real)
    if (refusal !== null) return refuse(`leads to ${real}, which ${refusal}`)
    if (link !== null && isLeftOut(link, this.#included))
      return refuse(`leads to ${real}, which is left out: replace it with a copy`)
    if (link === null && real.includes('/node_modules/.pnpm/'))
      return refuse("leads to one of pnpm's packages, whose dependencies lie beside it: link the whole node_modules")
    if (link !== null) this.#links.push({ path, place, link })
    else if (info.isDirectory()) await this.#addWhole({ path, place: real })
    else this.#addFile(path, real, info)
    this.#checkLimits()
  }

  /** Returns the path that a real file or folder has in the program, or null if it lies outside. */
  #findInProgram(real: string): string | null {
    for (let folder = real; folder !== dirname(folder); folder = dirname(folder)) {
      const path = this.#folders.get(folder)
      if (path !== undefined) return path + real.slice(folder.length)
    }
    return null
  }

  #isNameValid({ path, place }: Entry): boolean {
    // U+FFFD stands for bytes that are not UTF-8.
    if (isProgramPath(path) && !path.includes('\uFFFD')) return true
    const rule = `a path in a program is UTF-8, without a backslash, and at most ${PATH_BYTES_MAX} bytes long`
    this.options.onProblem(`${place} cannot be handed to other nodes, because ${rule}: rename it`)
    return false
  }

  #reportUnreadable(place: string, error: unknown): undefined {
    this.options.onProblem(`${place} cannot be read (${errorCodeOf(error)}): check its owner and mode`)
  }

  #checkLimits(): void {
    const remedy = 'bundle it, or leave files out'
    if (this.#files.size + this.#links.length > CONTRACT_FILES_MAX)
      throw new NodeError(
        `${this.source} has more than the ${CONTRACT_FILES_MAX} files that a program may have: ${remedy}`
      )
    if (this.#bytes > CONTRACT_BYTES_MAX)
      throw new NodeError(`${this.source} has more than the 1 GiB that a program may have: ${remedy}`)
  }
}
