/**
 * A program that keeps data beside its code runs from a private mirror of bin/, in which the data's paths are links into
 * the state. The code is copied, because runtimes resolve links before they tell a program where it lies.
 */
import * as fs from 'node:fs'
import { basename, dirname, extname, join, resolve } from 'node:path'
import { FIRST_DATA, findFirstContent, innerPathOf, isThere, provideData } from './data.js'
import { findWritten, isWritable, listEntries, listLinks, roomIn } from './files.js'
import { IS_SANDBOXED, listHeldPaths } from './http/machine.js'
import type { AdapterOptions } from './options.js'

/** All of the mirror has this time, so it looks the same on all nodes, and any change of a folder shows. */
const LONG_AGO = new Date('2000-01-01T00:00:00Z')
const BLOCK_BYTES = 4096
/** This in the place of a slash tells the mirror's links from those that a program has made. */
const OWN_LINK = '/./'
const PYTHON_CACHE = '__pycache__'
/** Programs do without these if they cannot write them. */
const CACHE = /(^|\/)(__pycache__|\.cache)(\/|$)/
const CODE = /\.([cm]?js|py|php|rb|pl|lua|sh|jar|class|so|node|wasm)$/

const parentOf = (path: string): string => (path.includes('/') ? dirname(path) : '')

/** Empty for anything but a link. A running program may replace a link at any time. */
function readLink(place: string): string {
  try {
    return fs.readlinkSync(place)
  } catch {
    return ''
  }
}

/**
 * SQLite reopens its rollback journal for each transaction, and refuses a link there. So a journal is in use for as long
 * as its database is.
 *
 * @param held the paths that the program has open or mapped, or null if they are unknown
 */
function isInUse(path: string, held: string[] | null): boolean {
  return held === null || held.includes(path) || held.includes(path.replace(/-journal$/, ''))
}

/** Lists what pip has installed into a folder. */
function findPipPackages(folder: string, names: string[]): string[] {
  return names.flatMap((name) => {
    if (!name.endsWith('.dist-info')) return []
    const list = `${folder}/${name}/top_level.txt`
    const tops = isThere(list) ? fs.readFileSync(list, 'utf8').split(/\s+/) : []
    return [name, name.replace(/-.*/, '').toLowerCase(), ...tops]
  })
}

export class Mirror {
  readonly #source: string
  readonly #data: readonly string[]
  readonly #isSurvey: boolean
  readonly #ownPlace: string
  #bin: string | undefined
  #stateDir = ''
  /** The names of the code in each folder that the program can write to. */
  readonly #code = new Map<string, Set<string>>()
  /** The names of the data and its companions in these folders, as the state has them. */
  readonly #kept = new Map<string, string[]>()
  #surveyed = new Map<string, fs.BigIntStats>()

  /** @param name of a folder beside the state, which is replaced if the mirror has no place in /tmp */
  constructor({ data = [], survey }: AdapterOptions, stateDir: string, name: string) {
    this.#source = resolve(stateDir, '../bin')
    this.#ownPlace = resolve(stateDir, '..', name)
    this.#data = data
    this.#isSurvey = survey === true
  }

  /** Undefined if the program runs from bin/ itself. */
  get bin(): string | undefined {
    return this.#bin
  }

  /** Lets the data's paths lead into this state, and gives it their first contents if it can be written. No program may run. */
  attach(stateDir: string, isReadOnly = false): void {
    if (this.#data.length === 0 && !this.#isSurvey) return
    this.#bin ??= this.#build()
    this.#stateDir = resolve(stateDir)
    fs.rmSync(`${this.#bin}/../state`, { force: true })
    fs.symlinkSync(this.#stateDir, join(this.#bin, '../state'))
    for (const path of isReadOnly ? [] : this.#data) provideData(path, this.#source, this.#stateDir)
    for (const folder of this.#code.keys()) {
      for (const name of this.#listForeign(folder)) fs.rmSync(join(this.#bin, folder, name), { recursive: true })
      const names = new Set([...this.#listNamed(folder).map(({ name }) => name), ...this.#listCompanions(folder)])
      for (const name of names) this.#link(join(folder, name))
      this.#kept.set(folder, [...names])
    }
  }

  /**
   * Brings into the state what the program has done to the links themselves, as when it saves by a rename. Returns a
   * path that it has written and that is no data, or null.
   *
   * @param pids the program's processes, which must be quiet
   */
  collect(pids: () => number[] = () => []): string | null {
    if (this.isChanged()) this.fillCopiedLinks()
    for (const [folder, kept] of this.#kept) {
      this.#saveFolders(folder, pids)
      const found = this.#listForeign(folder)
      const changed = found.filter((name) => !this.#isLink(join(folder, name)))
      const stray = changed.find((name) => !this.#mayKeep(folder, name))
      if (stray !== undefined && !this.#isSurvey) return join('bin', folder, stray)
      const files = changed.filter((name) => this.#mayKeep(folder, name) && !this.#isFolder(join(folder, name)))
      this.#save(
        files.map((name) => join(folder, name)),
        pids
      )
      const named = this.#listNamed(folder).map(({ name }) => name)
      for (const name of kept.filter((each) => !found.includes(each))) {
        fs.rmSync(join(this.#stateDir, folder, name), { recursive: true, force: true })
        if (named.includes(name)) this.#link(join(folder, name))
      }
      this.#kept.set(folder, [...new Set([...named, ...kept.filter((name) => found.includes(name)), ...files])])
    }
    return null
  }

  /**
   * A program that moves or copies its data to another folder, as to archive it, moves or copies only the link. That link is
   * replaced by the content, before the content is overwritten or removed.
   */
  fillCopiedLinks(): void {
    if (this.#data.length === 0 || this.#bin === undefined) return
    const beside = [...this.#kept.keys()].flatMap((folder) =>
      this.#listForeign(folder).map((name) => this.#placeOf(join(folder, name)))
    )
    const prefix = this.#stateDir + OWN_LINK
    for (const place of [...listLinks(this.#stateDir), ...beside]) {
      const target = readLink(place)
      // Within its own folder of the mirror, `#save` takes care of a link.
      if (!target.startsWith(prefix) || dirname(this.#placeOf(target.slice(prefix.length))) === dirname(place)) continue
      fs.rmSync(place)
      if (isThere(target)) fs.cpSync(target, place, { recursive: true, verbatimSymlinks: true })
    }
  }

  /** True if the program has replaced, removed or added anything beside its code. */
  isChanged(): boolean {
    return [...this.#kept].some(([folder, kept]) => {
      const found = this.#listForeign(folder)
      return found.length !== kept.length || !found.every((name) => this.#isLink(join(folder, name)))
    })
  }

  /** For `check`: what the program has written beside its code, other than data. Folders end with a slash. */
  survey(): string[] {
    const now = this.#bin === undefined ? this.#surveyed : listEntries(this.#bin)
    const isData = (path: string) =>
      this.#isCompanion(parentOf(path), basename(path)) || this.#data.some((each) => innerPathOf(each) === path)
    const code = [...this.#surveyed.keys()].filter((path) => CODE.test(path))
    // Where one new file has come, others will, as with uploads.
    const widen = (path: string, folder = `${parentOf(path)}/`) =>
      folder === '/' || this.#surveyed.has(path) || code.some((each) => each.startsWith(folder)) ? path : folder
    return findWritten(this.#surveyed, now)
      .filter((path) => !CACHE.test(path) && !isData(path))
      .map((path) => (now.get(path)?.isDirectory() ? `bin/${path}/` : `bin/${widen(path)}`))
  }

  #placeOf(path: string): string {
    return join(this.#bin as string, path)
  }

  #listNamed(folder: string): { name: string; isFolder: boolean }[] {
    const own = this.#data.filter((path) => parentOf(innerPathOf(path)) === folder)
    return own.map((path) => ({ name: basename(path), isFolder: path.endsWith('/') }))
  }

  /** A backup, a journal or a temporary file has the name of its file in its own. */
  #isCompanion(folder: string, other: string): boolean {
    return this.#listNamed(folder).some(
      ({ name, isFolder }) => !isFolder && other.includes(basename(name, extname(name)))
    )
  }

  /** SQLite follows the link to its database, and keeps its own files in the state. */
  #listCompanions(folder: string): string[] {
    const place = join(this.#stateDir, folder)
    if (this.#listNamed(folder).every(({ isFolder }) => isFolder) || !isThere(place)) return []
    const isCompanion = (name: string) =>
      this.#isCompanion(folder, name) && !/-(wal|shm|journal)$|^\.hp-/.test(name) && !this.#code.get(folder)?.has(name)
    const files = fs.readdirSync(place, { withFileTypes: true }).filter((entry) => !entry.isDirectory())
    return files.map(({ name }) => name).filter(isCompanion)
  }

  #listForeign(folder: string): string[] {
    const place = this.#placeOf(folder)
    if (this.#listNamed(folder).length === 0 && fs.statSync(place).mtimeMs === LONG_AGO.getTime()) return []
    const code = this.#code.get(folder)
    return fs.readdirSync(place).filter((name) => !code?.has(name) && name !== PYTHON_CACHE)
  }

  #isFolder(path: string): boolean {
    return fs.statSync(this.#placeOf(path), { throwIfNoEntry: false })?.isDirectory() === true
  }

  /** An empty folder beside a file is its lock. */
  #mayKeep(folder: string, name: string): boolean {
    const path = join(folder, name)
    return (
      this.#isCompanion(folder, name) && (!this.#isFolder(path) || fs.readdirSync(this.#placeOf(path)).length === 0)
    )
  }

  #targetOf(path: string): string {
    return findFirstContent(path, this.#source, this.#stateDir) ?? this.#stateDir + OWN_LINK + path
  }

  #link(path: string): void {
    fs.rmSync(this.#placeOf(path), { force: true })
    fs.symlinkSync(this.#targetOf(path), this.#placeOf(path))
  }

  #isLink(path: string): boolean {
    return readLink(this.#placeOf(path)) === this.#targetOf(path)
  }

  /** A program may remove a data folder, and make it anew. One in which it holds a file open cannot be moved. */
  #saveFolders(parent: string, pids: () => number[]): void {
    for (const { name } of this.#listNamed(parent).filter(({ isFolder }) => isFolder)) {
      const path = join(parent, name)
      const [place, target] = [this.#placeOf(path), join(this.#stateDir, path)]
      if (fs.lstatSync(place, { throwIfNoEntry: false })?.isDirectory() !== true) continue
      if (listHeldPaths(pids())?.some((held) => held.startsWith(`${fs.realpathSync(place)}/`))) continue
      fs.rmSync(target, { recursive: true, force: true })
      fs.cpSync(place, target, { recursive: true, verbatimSymlinks: true })
      fs.rmSync(place, { recursive: true })
      this.#link(path)
    }
  }

  /** A file that the program holds open or mapped must stay where it is, and is saved again each time. */
  #save(paths: string[], pids: () => number[]): void {
    if (paths.length === 0) return
    const held = listHeldPaths(pids())
    // All are read first, because a link that was renamed to a backup still leads to the file that is saved next.
    const read = (place: string) => (fs.existsSync(place) ? fs.readFileSync(place) : null)
    for (const [path, content] of paths.map((each) => [each, read(this.#placeOf(each))] as const)) {
      const [place, target] = [this.#placeOf(path), join(this.#stateDir, path)]
      if (content !== null && read(target)?.equals(content) !== true) {
        // The program has replaced the file, so a descriptor or a mapping of the old one must keep the old content.
        if (fs.existsSync(target) && held?.includes(fs.realpathSync(target))) fs.rmSync(target)
        fs.writeFileSync(target, content)
      }
      if (!fs.lstatSync(place).isFile() || !isInUse(fs.realpathSync(place), held)) this.#link(path)
    }
  }

  #build(): string {
    const entries = this.#listCode()
    let bytes = entries.reduce((sum, { size }) => sum + size + BLOCK_BYTES, 0)
    // A reader keeps a copy of the state in /tmp too.
    const room = IS_SANDBOXED ? roomIn('/tmp') / 2 : 0
    const isInTmp = bytes <= room || !isWritable(dirname(this.#ownPlace))
    const place = isInTmp ? '/tmp/hp-program' : this.#ownPlace
    for (const entry of isInTmp ? entries.toSorted((a, b) => b.size - a.size) : []) {
      if (bytes <= room || entry.kind !== 'file') break
      entry.kind = 'shared'
      bytes -= entry.size
    }
    fs.rmSync(place, { recursive: true, force: true })
    this.#bin = `${place}/bin`
    fs.mkdirSync(this.#bin, { recursive: true })
    for (const { path, kind } of entries) this.#copy(path, kind)
    const folders = ['', ...entries.flatMap(({ path, kind }) => (kind === 'folder' ? path : []))]
    for (const folder of folders) {
      fs.utimesSync(this.#placeOf(folder), LONG_AGO, LONG_AGO)
      // Outside /tmp, the owner of the node must be able to remove the folders. They are watched instead.
      if (isInTmp && !this.#isSurvey && this.#listNamed(folder).length === 0) fs.chmodSync(this.#placeOf(folder), 0o555)
      else this.#code.set(folder, new Set(fs.readdirSync(this.#placeOf(folder))))
    }
    if (this.#isSurvey) this.#surveyed = listEntries(this.#bin)
    return this.#bin
  }

  #copy(path: string, kind: Kind): void {
    const [from, to] = [join(this.#source, path), this.#placeOf(path)]
    if (kind === 'folder') fs.mkdirSync(to)
    else if (kind === 'shared') fs.symlinkSync(from, to)
    else if (kind === 'link') fs.symlinkSync(fs.readlinkSync(from).replace(`${FIRST_DATA}/`, ''), to)
    else {
      fs.copyFileSync(from, to, fs.constants.COPYFILE_FICLONE)
      fs.utimesSync(to, LONG_AGO, LONG_AGO)
      if (!this.#isSurvey) fs.chmodSync(to, fs.statSync(to).mode & 0o555)
    }
  }

  /** Packages that hold no data are most of a program, and are shared with bin/. A folder comes before its content. */
  #listCode(): { path: string; kind: Kind; size: number }[] {
    const inner = this.#data.map(innerPathOf)
    const entries: { path: string; kind: Kind; size: number }[] = []
    const folders = ['']
    for (const folder of folders) {
      const from = join(this.#source, folder)
      const found = isThere(from) ? fs.readdirSync(from) : []
      const prefix = folder === '' ? '' : `${folder}/`
      const toData = inner.flatMap((path) => (path.startsWith(prefix) ? path.slice(prefix.length).split('/', 1) : []))
      const packages = /(^|\/)node_modules(\/@[^/]+)?$/.test(folder) ? found : findPipPackages(from, found)
      for (const name of new Set([...found, ...toData])) {
        const path = prefix + name
        if (inner.includes(path) || path === FIRST_DATA) continue
        const stats = toData.includes(name) ? null : fs.lstatSync(join(this.#source, path))
        const isShared = stats !== null && !this.#isSurvey && (name === 'node_modules' || packages.includes(name))
        const kind = isShared ? 'shared' : stats?.isSymbolicLink() ? 'link' : stats?.isFile() ? 'file' : 'folder'
        entries.push({ path, kind, size: kind === 'file' ? Number(stats?.size) : 0 })
        if (kind === 'folder') folders.push(path)
      }
    }
    return entries
  }
}

type Kind = 'folder' | 'file' | 'link' | 'shared'

export const describeStray = (path: string): string =>
  `the program wrote ${path}, which contract.json does not name in "data"`
