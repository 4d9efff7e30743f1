/**
 * Finds a read's writes through `mmap`, which raise no inotify event and need not change a file's times.
 *
 * Only a writable file can have changed: one that the server holds open for writing or mapped, or has closed after that.
 *
 * - On a disk, the first write to a mapped page moves the ctime, and a sync makes the next write a first one again.
 * - In memory (tmpfs), no time tells, so the file is a suspect: its content is compared. If large mapped files make that
 *   slow, the node is asked for a copy on its disk. Other servers stay in memory, which keeps their listings sorted.
 *
 * Node.js cannot watch for closes, so the node lends a module for it. Without that, or on a disk that behaves
 * otherwise, the suspects are a guess: the writable mappings, and GDBM files, which are often mapped for one request only.
 */
import * as fs from 'node:fs'
import { createRequire } from 'node:module'
import { ASKS_FOR_DISK, CLOSE_WATCH, type CloseWatch, MEMORY_WATCH } from '../../base/model/close-watch.ts'
import { READ_QUIETLY, readStart, withFile } from '../file-blocks.ts'
import { hasCoarseTime, nextFileTime } from '../file-clock.ts'
import { listMappedPaths, listOpenFiles, orElse } from '../machine.ts'
import { parentOf } from '../mirror-plan.ts'
import { warnOperator } from '../program.ts'
import { isInMemory } from './copy-layout.ts'
import type { FolderWatch } from './folder-watch.ts'

const { O_APPEND, O_RDWR } = fs.constants
/** A copy leaves the memory once its comparisons have exceeded `eachScan` by `excess` in all. */
const COMPARED_BYTES = { eachScan: 2 ** 19, excess: 2 ** 26 }

const isGdbm = (place: string, size = 0n): boolean =>
  size > 0n && size % 512n === 0n && readStart(place, 4).toString('hex', 1) === '9a5713'

/** SQLite writes by system calls, and its index holds no data. */
const isOfSqlite = (place: string): boolean =>
  readStart(place.replace(/-(wal|shm|journal)$/, ''), 16).toString() === 'SQLite format 3\0'

/** Lasts for one run of the server, and must exist before that starts. */
export class WritableFiles {
  private readonly watch: FolderWatch
  private readonly isIgnored: (path: string) => boolean
  private readonly isDisposable: (path: string) => boolean
  readonly #root: string
  readonly #isInMemory: boolean
  readonly #closes: CloseWatch | undefined
  readonly #guessed = new Set<string>()
  /** The files that were mapped at the last scan, each with the ctime at which it was synced. */
  #mapped = new Map<string, bigint | undefined>()
  #excessBytes = 0

  constructor(watch: FolderWatch, isIgnored: (path: string) => boolean, isDisposable: (path: string) => boolean) {
    this.watch = watch
    this.isIgnored = isIgnored
    this.isDisposable = isDisposable
    this.#root = `${fs.realpathSync(watch.root)}/`
    this.#isInMemory = isInMemory(this.#root)
    const lent = process.env[CLOSE_WATCH] || (this.#isInMemory && process.env[MEMORY_WATCH])
    if (lent) this.#closes = orElse(() => createRequire(lent)(lent).watchCloses(this.#root), undefined)
    if (lent && !this.#closes) warnOperator(`${lent} does not load, so a read's write by mmap can be lost`)
    this.follow([...watch.entries.keys()])
  }

  /** Call this for entries that may be new. */
  follow(paths: string[]): void {
    this.#closes?.watch([...new Set(paths.map(parentOf))])
    if (this.#closes) return
    for (const path of paths) if (isGdbm(this.#root + path, this.watch.entries.get(path)?.size)) this.#guessed.add(path)
  }

  /** Lets the watch's next scan check the times of the writable files. Returns those whose times prove nothing. */
  async findSuspects(pids: number[]): Promise<string[]> {
    const [root, closes, before, { entries }] = [this.#root, this.#closes, this.#mapped, this.watch]
    // A file passes from open to mapped to closed, so this order misses none.
    const open = ((closes && listOpenFiles(pids)) ?? []).flatMap(({ path: place, flags }) => {
      const [path, mode] = [place.slice(root.length), place.startsWith(root) ? flags() : 0]
      // A log is left to grow, so it would differ at each scan.
      return mode & O_RDWR && !(mode & O_APPEND && this.isDisposable(path)) ? path : []
    })
    const mapped = listMappedPaths(pids, closes ? 'ever' : 'now').filter((place) => place.startsWith(root))
    const guessed = this.#isInMemory || this.watch.usesEvents ? this.#guessed : []
    const closed = closes ? (closes.take() ?? entries.keys()) : guessed
    this.#mapped = new Map(mapped.map((place) => [place.slice(root.length), undefined]))
    if (!closes) this.watch.name(...this.watch.top)
    const suspects: string[] = []
    for (const path of new Set([...open, ...this.#mapped.keys(), ...before.keys(), ...closed])) {
      const stats = orElse(() => fs.lstatSync(root + path, { bigint: true }), undefined)
      if (!stats?.isFile() || stats.size === 0n) continue
      const isNew = stats.ctimeNs !== (before.get(path) ?? entries.get(path)?.ctimeNs)
      const isBlind = !closes || this.#isInMemory || hasCoarseTime(stats)
      const isMapped = !closes || this.#mapped.has(path) || before.has(path)
      if (isNew) this.watch.name(path)
      if (!(isMapped || (isBlind && !isNew)) || isOfSqlite(root + path) || this.isIgnored(path)) continue
      if (isBlind || isNew) suspects.push(path)
      if (isBlind && (isMapped || isGdbm(root + path, stats.size))) this.#excessBytes += Number(stats.size)
      if (isBlind || !this.#mapped.has(path)) continue
      this.#mapped.set(path, stats.ctimeNs)
      if (stats.ctimeNs === before.get(path)) continue
      // Before Linux 6.13, a write within the same tick would leave the page writable and the ctime as it is.
      await nextFileTime()
      if (fs.existsSync(root + path)) withFile(root + path, READ_QUIETLY, fs.fdatasyncSync)
    }
    this.#excessBytes = Math.max(0, this.#excessBytes - COMPARED_BYTES.eachScan)
    const mayMove = closes && this.#isInMemory && process.env[CLOSE_WATCH]
    if (mayMove && this.#excessBytes > COMPARED_BYTES.excess) console.error(ASKS_FOR_DISK)
    return suspects
  }

  close(): void {
    this.#closes?.close()
  }
}
