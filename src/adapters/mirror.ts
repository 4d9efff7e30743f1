/**
 * Lets a program keep data beside its code, although bin/ is read-only and only the state is replicated.
 *
 * The program runs from a mirror: a private copy of bin/ in which each path that contract.json lists under `data` is a
 * symbolic link into the state. The code is copied (mirror-code.ts), because runtimes resolve links before they tell a
 * program its own location. Ordinary writes pass through the links. But a program can also replace, remove or move a
 * link itself, so `collect` carries such changes into the state whenever the program is quiet.
 *
 * For example, a program saves bin/db.json by writing db.json.tmp and renaming it. That replaces the link by a file.
 * `collect` copies the file into the state, and restores the link.
 *
 * - A companion is a file whose name contains that of a data file, such as db.json.bak. It is kept like data.
 * - A local path (local.ts) is an ordinary file or folder of the mirror, and is reset for each start.
 * - A foreign entry is one in a writable folder of the mirror that is neither code nor local.
 * - A stray is a foreign entry that is neither data nor a companion. It would be lost, so it fails the request.
 * - A profiling run is the profiling run of `hp-p2p check` (profile.ts), in which the program may write beside its code.
 *
 * Invariant: a file that the program has open or mapped is never replaced by a link.
 */
import * as fs from 'node:fs'
import { basename, dirname, extname, join, resolve } from 'node:path'
import { BYTECODE, FOLDER_MARK, findFirstContent, innerPathOf, isThere, provideData, provideFolder } from './data.ts'
import { type Entries, findBelow, findWritten, isWritable, listEntries, roomIn } from './files.ts'
import { isAmong, placeLocalPaths } from './local.ts'
import { IS_SANDBOXED, listHeldPaths, orElse } from './machine.ts'
import { groupByFolder, isUntouched, MirrorCode, TMP_PLACE } from './mirror-code.ts'
import { bytesOf, CODE, type Entry, fitInto, parentOf, planMirror } from './mirror-plan.ts'
import { type AdapterOptions, MIRROR_FOLDER } from './options.ts'

/** An idle ledger may spend this long on the copy of the code. */
const IDLE_COPY_MS = 5000
/**
 * The mirror's links have this in the place of one slash, which distinguishes them from links that the program has
 * made.
 */
const OWN_LINK = '/./'
/** Programs do without these if they cannot write them. Where they can, these last until the next start. */
const CACHE = /(^|\/)(__pycache__|\.cache)(\/|$)/

/** Empty for anything but a link. A running program may replace a link at any time. */
const readLink = (place: string): string => orElse(() => fs.readlinkSync(place), '')

/** Leaves a link alone that is right, since a read may be following it. */
function relink(target: string, place: string): void {
  if (readLink(place) === target) return
  fs.mkdirSync(dirname(place), { recursive: true })
  fs.rmSync(place, { force: true })
  fs.symlinkSync(target, place)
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

export class Mirror {
  readonly #source: string
  readonly #data: readonly string[]
  /** Relative to bin/. Folders end with a slash. */
  readonly #local: readonly string[]
  readonly #isProfiling: boolean
  readonly #mayShare: boolean
  readonly #ownPlace: string
  #bin: string | undefined
  /** The read-only twin of the kept mirror, if the program runs from there. `#bin` then holds only its data's links. */
  #twin: string | undefined
  /** Tells whether the twin has come that this mirror had to do without. */
  #hasTwinCome = (): boolean => false
  #building: Generator<void> | undefined
  #stateDir = ''
  /** The state, as the mirror's links spell it. */
  #linkedState = ''
  /** The names of the code in each folder that the program can write to. */
  readonly #code = new Map<string, Set<string>>()
  /** The other folders. */
  readonly #closed: string[] = []
  /** The names of the data and its companions in these folders, as the state has them. */
  readonly #kept = new Map<string, string[]>()
  #profiled: Entries = new Map()
  #shared: string[] = []

  /** @param name of a folder beside the state, which holds the mirror if that has no place in /tmp */
  constructor({ data = [], local = [], survey, copypackages }: AdapterOptions, stateDir: string, name: string) {
    this.#source = resolve(stateDir, '../bin')
    this.#ownPlace = resolve(stateDir, '..', name)
    this.#data = data
    this.#local = placeLocalPaths({ data, local }).inBin
    this.#isProfiling = survey === true
    // Without such paths a node has no mirror, and all of the program lies in one tree. So it must in a profiling run.
    this.#mayShare = copypackages !== true && data.length + this.#local.length > 0
  }

  /** Undefined if the program runs from bin/ itself. */
  get bin(): string | undefined {
    return this.#twin ?? this.#bin
  }

  /** For `check`: true if installed packages are linked, and so do not lie beside the data. */
  get sharesPackages(): boolean {
    return this.#shared.some((path) => path !== BYTECODE)
  }

  /**
   * Copies the code, unless that is done. Returns false if time ran out, and it must be called again. A reader's program
   * must not be running.
   */
  build(limitMs = Number.POSITIVE_INFINITY): boolean {
    if (this.#data.length + this.#local.length === 0 && !this.#isProfiling) return true
    const endMs = performance.now() + limitMs
    if (this.#building === undefined || this.#hasTwinCome()) this.#building = this.#buildInSteps()
    while (!this.#building.next().done) if (performance.now() >= endMs) return false
    return true
  }

  /** Call this in a ledger without requests. The first request then need not wait for the copy, and reads find its twin. */
  buildAhead(): void {
    this.build(IDLE_COPY_MS)
  }

  /** Links the data paths into this state, and initialises them there. The program must not be running. */
  attach(stateDir: string): void {
    this.build()
    if (this.#bin === undefined) return
    this.#stateDir = resolve(stateDir)
    // Each sandbox has its own /tmp. So a path of the kept mirror that the program has stored leads a read to its own data.
    const isInOwnPlace = IS_SANDBOXED && dirname(this.#bin) !== TMP_PLACE
    this.#linkedState = isInOwnPlace ? `${TMP_PLACE}/state` : this.#stateDir
    if (isInOwnPlace) relink(this.#stateDir, this.#linkedState)
    // The program may have stored paths of a mirror that still fitted into /tmp.
    if (isInOwnPlace) relink(this.#bin, `${TMP_PLACE}/bin`)
    relink(this.#linkedState, join(this.#bin, '../state'))
    for (const path of this.#data) provideData(path, this.#source, this.#stateDir)
    this.#resetLocal()
    for (const folder of this.#code.keys()) {
      const names = new Set([...this.#listNamed(folder).map(({ name }) => name), ...this.#listCompanions(folder)])
      for (const name of this.#listAdded(folder)) {
        const path = join(folder, name)
        if (!names.has(name) || !this.#isLink(path)) fs.rmSync(this.#placeOf(path), { recursive: true })
      }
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
      if (stray !== undefined && !this.#isProfiling) return join('bin', folder, stray)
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
    // A folder that the program has removed must not wait for the next start, which each node makes at its own time.
    for (const path of this.#stateDir === '' ? [] : this.#data) provideFolder(path, this.#stateDir)
    return null
  }

  /**
   * A program that moves or copies its data to another folder, as to archive it, moves or copies only the link. That link is
   * replaced by the content, before the content is overwritten or removed.
   */
  fillCopiedLinks(): void {
    if (this.#data.length === 0 || this.#stateDir === '') return
    const beside = [...this.#kept.keys()].flatMap((folder) =>
      this.#listForeign(folder).map((name) => this.#placeOf(join(folder, name)))
    )
    const prefix = this.#linkedState + OWN_LINK
    for (const place of [...findBelow(this.#stateDir, (entry) => entry.isSymbolicLink()), ...beside]) {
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
    const now = this.#bin === undefined ? this.#profiled : this.#listAll(this.#bin)
    const isData = (path: string) =>
      this.#isCompanion(parentOf(path), basename(path)) || this.#data.some((each) => innerPathOf(each) === path)
    const code = [...this.#profiled.keys()].filter((path) => CODE.test(path))
    // A new file in a folder without code, such as an upload, will not be the last. So report the whole folder.
    const widen = (path: string, folder = `${parentOf(path)}/`) =>
      folder === '/' || this.#profiled.has(path) || code.some((each) => each.startsWith(folder)) ? path : folder
    const written = findWritten(this.#profiled, now)
    // A temporary file that is gone again shows only in the time of its folder, which is read-only on a node.
    const used = [...now].flatMap(([path, stats]) => {
      const isUsed = stats.isDirectory() && stats.mtimeNs !== this.#profiled.get(path)?.mtimeNs
      const isBelow = (other: string) => other.startsWith(`${path}/`)
      const isPlain = () =>
        ![code, written, this.#local, this.#data.map(innerPathOf)].some((list) => list.some(isBelow))
      return isUsed && isPlain() ? path : []
    })
    return [...new Set([...written, ...used])]
      .filter((path) => !CACHE.test(path) && !isData(path) && !isAmong(this.#local, path))
      .map((path) => (now.get(path)?.isDirectory() ? `bin/${path}/` : `bin/${widen(path)}`))
  }

  /** Removes the local files, and gives each local folder the content that it has in the program. */
  #resetLocal(): void {
    for (const folder of this.#local.length === 0 ? [] : this.#code.keys()) {
      const paths = fs.readdirSync(this.#placeOf(folder)).map((name) => join(folder, name))
      for (const path of paths) if (isAmong(this.#local, path)) fs.rmSync(this.#placeOf(path), { recursive: true })
    }
    const filter = (from: string) => basename(from) !== FOLDER_MARK
    for (const path of this.#local.filter((each) => each.endsWith('/'))) {
      const from = join(this.#source, path)
      fs.mkdirSync(this.#placeOf(path), { recursive: true })
      if (isThere(from)) fs.cpSync(from, this.#placeOf(path), { recursive: true, verbatimSymlinks: true, filter })
    }
  }

  #placeOf(path: string): string {
    return join(this.#bin as string, path)
  }

  #listNamed(folder: string): { name: string; isFolder: boolean }[] {
    const own = this.#data.filter((path) => parentOf(innerPathOf(path)) === folder)
    return own.map((path) => ({ name: basename(path), isFolder: path.endsWith('/') }))
  }

  /** Backups, journals and temporary files have the name of their data file within their own. */
  #isCompanion(folder: string, other: string): boolean {
    return this.#listNamed(folder).some(
      ({ name, isFolder }) => !isFolder && other.includes(basename(name, extname(name)))
    )
  }

  /**
   * Lists the companions in the state that need a link. SQLite's own files need none, because SQLite resolves the link
   * to the database and puts them beside its target.
   */
  #listCompanions(folder: string): string[] {
    const place = join(this.#stateDir, folder)
    if (this.#listNamed(folder).every(({ isFolder }) => isFolder) || !isThere(place)) return []
    const isCompanion = (name: string) =>
      this.#isCompanion(folder, name) && !/-(wal|shm|journal)$|^\.hp-/.test(name) && !this.#code.get(folder)?.has(name)
    const files = fs.readdirSync(place, { withFileTypes: true }).filter((entry) => !entry.isDirectory())
    return files.map(({ name }) => name).filter(isCompanion)
  }

  /** Lists the entries that are neither code nor local. */
  #listAdded(folder: string): string[] {
    const place = this.#placeOf(folder)
    if (this.#listNamed(folder).length === 0 && isUntouched(fs.statSync(place))) return []
    const code = this.#code.get(folder)
    return fs.readdirSync(place).filter((name) => !code?.has(name) && !isAmong(this.#local, join(folder, name)))
  }

  #listForeign(folder: string): string[] {
    const isData = (name: string) => this.#listNamed(folder).some((named) => named.name === name)
    return this.#listAdded(folder).filter((name) => !CACHE.test(name) || isData(name))
  }

  #isFolder(path: string): boolean {
    return fs.statSync(this.#placeOf(path), { throwIfNoEntry: false })?.isDirectory() === true
  }

  /** True for data and companions. A folder counts only if it is empty, as one that serves as a lock is. */
  #mayKeep(folder: string, name: string): boolean {
    const path = join(folder, name)
    return (
      this.#isCompanion(folder, name) && (!this.#isFolder(path) || fs.readdirSync(this.#placeOf(path)).length === 0)
    )
  }

  #targetOf(path: string): string {
    return findFirstContent(path, this.#source, this.#stateDir) ?? this.#linkedState + OWN_LINK + path
  }

  #link(path: string): void {
    relink(this.#targetOf(path), this.#placeOf(path))
  }

  #isLink(path: string): boolean {
    return readLink(this.#placeOf(path)) === this.#targetOf(path)
  }

  /**
   * Saves the data folders that the program has removed and created again. One that holds an open file cannot be moved
   * yet.
   */
  #saveFolders(parent: string, pids: () => number[]): void {
    for (const { name } of this.#listNamed(parent).filter(({ isFolder }) => isFolder)) {
      const path = join(parent, name)
      const place = this.#placeOf(path)
      const target = join(this.#stateDir, path)
      if (fs.lstatSync(place, { throwIfNoEntry: false })?.isDirectory() !== true) continue
      if (listHeldPaths(pids())?.some((held) => held.startsWith(`${fs.realpathSync(place)}/`))) continue
      fs.rmSync(target, { recursive: true, force: true })
      fs.cpSync(place, target, { recursive: true, verbatimSymlinks: true })
      fs.rmSync(place, { recursive: true })
      this.#link(path)
    }
  }

  /**
   * Copies these files into the state, and restores their links. A file that is in use stays, and is saved again each
   * time.
   */
  #save(paths: string[], pids: () => number[]): void {
    if (paths.length === 0) return
    const held = listHeldPaths(pids())
    // All are read first, because a link that was renamed to a backup still leads to the file that is saved next.
    const read = (place: string) => (fs.existsSync(place) ? fs.readFileSync(place) : null)
    for (const [path, content] of paths.map((each) => [each, read(this.#placeOf(each))] as const)) {
      const place = this.#placeOf(path)
      const target = join(this.#stateDir, path)
      if (content !== null && read(target)?.equals(content) !== true) {
        // The program has replaced the file, so a descriptor or a mapping of the old one must keep the old content.
        if (fs.existsSync(target) && held?.includes(fs.realpathSync(target))) fs.rmSync(target)
        fs.writeFileSync(target, content)
      }
      if (!fs.lstatSync(place).isFile() || !isInUse(fs.realpathSync(place), held)) this.#link(path)
    }
  }

  /** Without a sandbox, the program can write through the link of a shared package too. */
  #listAll(bin: string): Entries {
    const isShared = (path: string) => this.#shared.some((each) => path.startsWith(`${each}/`))
    const original = IS_SANDBOXED || this.#shared.length === 0 ? [] : [...listEntries(this.#source)]
    return new Map([...listEntries(bin), ...original.filter(([path]) => isShared(path))])
  }

  /** Forgets an earlier mirror in /tmp, and lets its read-only folders be removed. */
  #clear(): void {
    for (const folder of this.#closed.splice(0)) fs.chmodSync(this.#placeOf(folder), 0o755)
    this.#code.clear()
    this.#kept.clear()
  }

  *#buildInSteps(): Generator<void> {
    this.#hasTwinCome = () => false
    this.#clear()
    const written = [...this.#data.map(innerPathOf), ...this.#local.map((path) => path.replace(/\/$/, ''))]
    const plan = planMirror(this.#source, written, this.#mayShare)
    const code = new MirrorCode(this.#source, plan, written, this.#isProfiling)
    // A reader keeps a copy of the state in /tmp too.
    const room = IS_SANDBOXED ? roomIn('/tmp') / 2 : 0
    const mayKeep = isWritable(dirname(this.#ownPlace))
    const bytes = bytesOf(plan)
    const isKept = mayKeep && (bytes > room || !IS_SANDBOXED)
    // As that copy grows, a reader's room shrinks to half.
    const needsTwin = mayKeep && IS_SANDBOXED && !this.#isProfiling && bytes > room / 2
    let entries = plan
    if (isKept || needsTwin) yield* code.keep(this.#ownPlace, needsTwin)
    if (!isKept && bytes <= room) yield* code.writeInTmp(plan)
    else if (!isKept) entries = yield* this.#buildOnTwin(code, room, written)
    this.#bin = `${isKept ? this.#ownPlace : TMP_PLACE}/bin`
    // A read that follows a stored path needs these before this adapter has started the program.
    for (const path of isKept && IS_SANDBOXED ? this.#data.map(innerPathOf) : [])
      relink(`${TMP_PLACE}/state${OWN_LINK}${path}`, this.#placeOf(path))
    for (const [folder, names] of groupByFolder(entries)) {
      const isWritten =
        this.#listNamed(folder).length > 0 || this.#local.some((path) => join(dirname(path)) === join(folder))
      // Outside /tmp, the owner of the node must be able to remove the folders. They are watched instead.
      if (!isKept && !this.#isProfiling && !isWritten) this.#closed.push(folder)
      else this.#code.set(folder, names)
    }
    for (const folder of this.#closed) fs.chmodSync(this.#placeOf(folder), 0o555)
    this.#shared = entries.flatMap(({ path, kind }) => (kind === 'shared' ? path : []))
    if (this.#isProfiling) this.#profiled = this.#listAll(this.#bin)
  }

  /** Makes the mirror of a read whose program does not fit into /tmp, and returns its entries. */
  *#buildOnTwin(code: MirrorCode, room: number, written: string[]): Generator<void, Entry[]> {
    const findTwin = () => code.findTwin(join(dirname(this.#ownPlace), MIRROR_FOLDER))
    const twin = findTwin()
    // A program may replace a data file or a local path, and then needs a folder around it that it can write to.
    const runsFromTwin = twin !== null && this.#local.length === 0 && this.#data.every((path) => path.endsWith('/'))
    const entries = fitInto(runsFromTwin ? 0 : room, code.entries, written)
    yield* code.writeInTmp(entries, twin ?? undefined)
    if (runsFromTwin) this.#twin = twin
    if (twin === null) this.#hasTwinCome = () => findTwin() !== null
    return entries
  }
}

export const describeStray = (path: string): string =>
  `the program wrote ${path}, which contract.json does not name in "data"`
