/**
 * Detects whether the adapted program has written to the state since a given time, by the files' change times (ctime).
 * That needs neither a copy of the state nor an earlier listing. The adapters use it to decide whether a failed
 * request must be undone, and to notice writes that come after a response.
 */
import * as fs from 'node:fs'
import { isLogOfScript } from './database-logs.ts'
import { readStart, withFile } from './file-blocks.ts'
import { hasCoarseTime, SECOND_NS } from './file-clock.ts'
import { orElse } from './machine.ts'

export { fileClock, nextFileTime } from './file-clock.ts'

/** True for the files that SQLite changes even when it only reads a database in WAL mode. */
export const isMadeByReading = (path: string, size: bigint | undefined): boolean =>
  path.endsWith('-shm') || (path.endsWith('-wal') && (size ?? 0n) === 0n)

const LOCK_NAME = /(?<=\/)lock\.mdb$|-lock$/
const hasLmdbMagic = (place: string, at: number) => readStart(place, at + 4).toString('hex', at) === 'dec0efbe'

/** True for LMDB's lock file beside its database. It holds no data, and the first process to open it resets it. */
export function isReaderTable(place: string): boolean {
  const database = place.replace(LOCK_NAME, (name) => (name === '-lock' ? '' : 'data.mdb'))
  return database !== place && hasLmdbMagic(place, 0) && hasLmdbMagic(database, 16)
}

const LOG_NAME = /(^|\/)logs?\/|(^|[/._-])log(\.txt|[.-]\d[\d._-]*)?$/i
const LOG_SAMPLE_BYTES = 512
/** Tab, the line ends and the escape that begins a colour. */
const TEXT_CONTROLS = [9, 10, 13, 27]

export class FileChanges {
  readonly root: string
  readonly isIgnored
  /** The path that was found last. A program mostly writes the same file again, so checking it first saves the walk. */
  #last = ''

  /** @param isIgnored tells the paths whose changes do not count */
  constructor(root: string, isIgnored = (_: string) => false) {
    this.root = root
    this.isIgnored = isIgnored
  }

  /** Returns a path that was written at this time or later, or null. A folder stands for its added and removed entries. */
  findSince(timeNs: bigint, excused?: ReadonlySet<string>): string | null {
    return this.#find(timeNs, () => false, excused)
  }

  /** The same without logs, which say nothing about whether a server has saved its data. */
  findDataSince(timeNs: bigint, excused?: ReadonlySet<string>): string | null {
    return this.#find(timeNs, (path) => this.isLog(path), excused)
  }

  /** Lists all that was written at this time or later, each folder before its content. Folders end with a slash. */
  listSince(timeNs: bigint): string[] {
    const all = ['./']
    for (const path of all)
      if (path.endsWith('/')) for (const each of this.#list(path)) all.push(each.path + (each.isFolder ? '/' : ''))
    return all.filter((path) => this.#isNew(path, timeNs))
  }

  /** True for a text file that is named like a log. Databases such as LevelDB keep their data in a binary `.log`. */
  isLog(path: string): boolean {
    return (
      LOG_NAME.test(path) && this.readText(path, LOG_SAMPLE_BYTES) !== null && !isLogOfScript(`${this.root}/${path}`)
    )
  }

  /** Returns the start of a file, or null if that is no text. */
  readText(path: string, bytesMax: number): string | null {
    const buffer = Buffer.allocUnsafe(bytesMax)
    const flags = fs.constants.O_RDONLY | fs.constants.O_NONBLOCK
    const read = (fd: number) => buffer.subarray(0, fs.readSync(fd, buffer))
    const bytes = orElse(() => withFile(`${this.root}/${path}`, flags, read), null)
    return bytes?.every((byte) => byte >= 32 || TEXT_CONTROLS.includes(byte)) ? bytes.toString('latin1') : null
  }

  #find(timeNs: bigint, isLeftOut: (path: string) => boolean, excused?: ReadonlySet<string>): string | null {
    const isNew = (path: string) => !excused?.has(path) && this.#isNew(path, timeNs)
    if (this.#last !== '' && isNew(this.#last) && !isLeftOut(this.#last)) return this.#last
    let folderFound: string | null = null
    const folders = ['./']
    for (const folder of folders) {
      let hasLeftOut = false
      for (const { path, isFolder } of this.#list(folder)) {
        if (isFolder) folders.push(`${path}/`)
        if (isFolder || !isNew(path)) continue
        if (!isLeftOut(path)) return this.#remember(path)
        hasLeftOut = true
      }
      // A log's first line changes its folder too.
      if (folderFound === null && !hasLeftOut && isNew(folder)) folderFound = folder
    }
    return folderFound
  }

  #list(folder: string): { path: string; isFolder: boolean }[] {
    return listOrNothing(`${this.root}/${folder}`)
      .map((entry) => ({ path: (folder === './' ? '' : folder) + entry.name, isFolder: entry.isDirectory() }))
      .filter(({ path }) => !this.isIgnored(path))
  }

  #remember(path: string): string {
    this.#last = path
    return path
  }

  #statOf(path: string): fs.BigIntStats | undefined {
    return fs.lstatSync(`${this.root}/${path}`, { bigint: true, throwIfNoEntry: false })
  }

  #isNew(path: string, timeNs: bigint): boolean {
    const stats = this.#statOf(path)
    return stats !== undefined && !isMadeByReading(path, stats.size) && isSince(stats, timeNs)
  }
}

const isSince = (stats: fs.BigIntStats, timeNs: bigint): boolean =>
  stats.ctimeNs >= (hasCoarseTime(stats) ? timeNs - SECOND_NS : timeNs)

/** A running program may remove a folder at any time. Its parent then shows the change. */
function listOrNothing(folder: string): fs.Dirent[] {
  try {
    return fs.readdirSync(folder, { withFileTypes: true })
  } catch (error) {
    if (fs.existsSync(folder)) throw error
    return []
  }
}
