/**
 * Copies a program's code into the mirror, the private copy of bin/ from which it runs (mirror.ts). mirror-plan.ts says what
 * to copy. Each start of the adapter needs the mirror, and a program may have tens of thousands of files, so a large one is
 * copied only once:
 *
 * - A mirror that fits into the sandbox's /tmp is made there, which is quick.
 * - Any other is kept beside the state. The next adapter compares it with bin/, and repairs it.
 * - A read in a sandbox can write only to its own /tmp, and must not see what the ledgers' server does to the kept
 *   mirror. So reads get a second, read-only mirror of hard links, the twin. Its data and local paths are links into
 *   `TMP_PLACE`, and so lead each reader to its own files.
 *
 * Invariant: a kept mirror that has been repaired equals a new one, or results would depend on what a node ran before.
 */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { basename, join } from 'node:path'
import { isThere, SEED_DATA } from './data.ts'
import { type Entry, parentOf } from './mirror-plan.ts'

export const TMP_PLACE = '/tmp/hp-program'
/** The modification time of everything in the mirror. It is the same on all nodes, and any change shows. */
export const LONG_AGO = new Date('2000-01-01T00:00:00Z')
const TWIN = 'for-reads'
/** This file says which plan a kept mirror or its twin follows. */
const STAMP = 'stamp'
const BOOT_ID = '/proc/sys/kernel/random/boot_id'

const readIfThere = (path: string): string => (isThere(path) ? fs.readFileSync(path, 'utf8') : '')
const remove = (path: string): void => fs.rmSync(path, { recursive: true, force: true })

export const isUntouched = (stats: fs.Stats): boolean => stats.mtimeMs === LONG_AGO.getTime()

/** Returns the names that the plan has in each of its folders. */
export function groupByFolder(entries: Entry[]): Map<string, Set<string>> {
  const folders = new Map([['', new Set<string>()]])
  for (const { path, kind } of entries) {
    folders.get(parentOf(path))?.add(basename(path))
    if (kind === 'folder') folders.set(path, new Set())
  }
  return folders
}

export class MirrorCode {
  private readonly source: string
  readonly entries: Entry[]
  private readonly written: string[]
  private readonly isWritable: boolean
  #stamp: string | undefined

  /**
   * @param source the program's bin/
   * @param written the data and the local paths
   * @param isWritable keeps the files writable, for the profiling run of `hp-p2p check` (profile.ts)
   */
  constructor(source: string, entries: Entry[], written: string[], isWritable: boolean) {
    this.source = source
    this.entries = entries
    this.written = written
    this.isWritable = isWritable
  }

  /**
   * Makes a mirror in /tmp.
   *
   * @param entries the plan, as far as it fits
   * @param sharedFrom the folder into which the links of shared entries lead
   */
  *writeInTmp(entries: Entry[], sharedFrom = this.source): Generator<void> {
    remove(TMP_PLACE)
    yield* this.#write(`${TMP_PLACE}/bin`, entries, sharedFrom)
  }

  /** Makes or repairs a kept mirror. If the adapter is killed meanwhile, the next one goes on from there. */
  *keep(place: string, hasTwin: boolean): Generator<void> {
    if (readIfThere(join(place, STAMP)) !== this.#stampOf()) {
      remove(place)
      fs.mkdirSync(place)
      fs.writeFileSync(join(place, STAMP), this.#stampOf())
    }
    const twinStamp = join(place, TWIN, STAMP)
    yield* this.#write(join(place, 'bin'), this.entries, this.source, () => fs.rmSync(twinStamp, { force: true }))
    if (hasTwin && this.findTwin(place) === null) yield* this.#writeTwin(place)
  }

  /** Returns the bin/ of a kept mirror's twin, if that is complete and holds this program. */
  findTwin(place: string): string | null {
    return readIfThere(join(place, TWIN, STAMP)) === this.#stampOf() ? join(place, TWIN, 'bin') : null
  }

  /** A file gets a new change time whenever it is written or replaced. A crash of the machine may damage fresh copies. */
  #stampOf(): string {
    if (this.#stamp !== undefined) return this.#stamp
    const hash = createHash('sha256')
    hash.update(JSON.stringify([readIfThere(BOOT_ID), this.source, this.written, this.isWritable]))
    for (const { path, kind, size, stats } of this.entries)
      hash.update(`${path}\0${kind} ${kind === 'file' ? [size, stats?.ino, stats?.ctimeMs] : ''}\0`)
    this.#stamp = hash.digest('hex')
    return this.#stamp
  }

  /** @param onChange is called before an entry is made */
  *#write(bin: string, entries: Entry[], sharedFrom: string, onChange = () => {}): Generator<void> {
    const isNew = !isThere(bin)
    fs.mkdirSync(bin, { recursive: true })
    for (const entry of entries) {
      const to = join(bin, entry.path)
      const found = isNew ? undefined : fs.lstatSync(to, { throwIfNoEntry: false })
      if (found !== undefined && this.#isIntact(entry, to, found)) continue
      onChange()
      if (found !== undefined) remove(to)
      yield this.#make(entry, to, sharedFrom)
    }
    for (const [folder, names] of groupByFolder(entries)) {
      const place = join(bin, folder)
      if (!isNew && isUntouched(fs.statSync(place))) continue
      for (const found of isNew ? [] : fs.readdirSync(place, { withFileTypes: true })) {
        // A read may be following the link of a data path. mirror.ts sees to those.
        const isSpared = found.isSymbolicLink() && this.written.includes(join(folder, found.name))
        if (!names.has(found.name) && !isSpared) remove(join(place, found.name))
      }
      fs.utimesSync(place, LONG_AGO, LONG_AGO)
    }
  }

  #isIntact(entry: Entry, to: string, found: fs.Stats): boolean {
    if (entry.kind === 'folder') return found.isDirectory() && (found.mode & 0o700) === 0o700
    if (entry.kind !== 'file') return found.isSymbolicLink() && fs.readlinkSync(to) === this.#targetOf(entry)
    const hasMode = (found.mode & 0o777) === this.#modeOf(entry)
    return found.isFile() && found.size === entry.size && hasMode && isUntouched(found)
  }

  #make(entry: Entry, to: string, sharedFrom = this.source): void {
    if (entry.kind === 'folder') fs.mkdirSync(to)
    else if (entry.kind !== 'file') fs.symlinkSync(this.#targetOf(entry, sharedFrom), to)
    else {
      fs.copyFileSync(join(this.source, entry.path), to, fs.constants.COPYFILE_FICLONE)
      fs.chmodSync(to, this.#modeOf(entry))
      // This comes last, because it says that the copy is complete.
      fs.utimesSync(to, LONG_AGO, LONG_AGO)
    }
  }

  #modeOf({ stats }: Entry): number {
    return Number(stats?.mode) & (this.isWritable ? 0o777 : 0o555)
  }

  #targetOf({ path, kind }: Entry, sharedFrom = this.source): string {
    if (kind === 'shared') return join(sharedFrom, path)
    return fs.readlinkSync(join(this.source, path)).replace(`${SEED_DATA}/`, '')
  }

  *#writeTwin(place: string): Generator<void> {
    const twin = join(place, TWIN)
    remove(twin)
    fs.mkdirSync(join(twin, 'bin'), { recursive: true })
    for (const entry of this.entries) {
      const to = join(twin, 'bin', entry.path)
      yield entry.kind === 'file' ? this.#link(entry, join(place, 'bin', entry.path), to) : this.#make(entry, to)
    }
    const folders = groupByFolder(this.entries)
    const outermost = this.written.filter((path) => folders.has(parentOf(path)))
    for (const path of new Set(['state', ...outermost.map((each) => `bin/${each}`)]))
      fs.symlinkSync(join(TMP_PLACE, path), join(twin, path))
    fs.writeFileSync(join(twin, STAMP), this.#stampOf())
  }

  #link(entry: Entry, from: string, to: string): void {
    try {
      fs.linkSync(from, to)
    } catch {
      // Some file systems have no hard links.
      this.#make(entry, to)
    }
  }
}
