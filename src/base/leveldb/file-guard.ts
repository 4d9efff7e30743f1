/**
 * Keeps an open LevelDB's data when another process deletes or truncates its files. The write-ahead log is named
 * `*.log`, so cleanup scripts hit it, and LevelDB itself would go on writing to the lost file.
 *
 * - All that a log holds is also in memory. After its loss, a flush writes that to a table and begins a new log.
 *   `write` returns only when its data is in an intact log or in a table.
 * - The logs and the manifest have a second hard link, the spare, whose name no cleanup looks for. It brings back a
 *   deleted manifest, and a log that is deleted after a crash (before-open.ts).
 * - A manifest that cannot be brought back is removed, and the next start repairs the database.
 * - A deleted table can only be reported.
 */

import fs from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { ClassicLevel } from 'classic-level'
import { RememberedFile } from '../system/remembered-file.ts'
import { type FileLoss, WatchedFile } from '../system/watched-file.ts'
import { syncDir } from '../util/durable-file.ts'
import { isAbsence } from '../util/files.ts'
import { Mutex } from '../util/mutex.ts'
import { NodeError } from '../util/node-error.ts'
import { logsAmong, numberOf, SPARE, spareOf } from './file-names.ts'

type Level = Pick<ClassicLevel<string, Uint8Array>, 'location' | 'compactRange' | 'del' | 'getProperty'>

/** A cleanup may also hit the log that a flush has just begun. */
const FLUSHES_MAX = 5
/** Listing the tables is skipped for one call of `findLostTables` per this many, so that its cost does not grow. */
const TABLES_PER_CALL = 100

export class LevelFileGuard {
  readonly #level: Level
  readonly #dir: string
  /** The newest log. */
  #log: WatchedFile | undefined
  #manifest: WatchedFile | undefined
  /** The file CURRENT, which names the manifest. */
  readonly #current: RememberedFile
  /** Earlier logs, which LevelDB deletes once it has flushed them. */
  readonly #olderLogs = new Set<string>()
  readonly #losses: FileLoss[] = []
  #lostTables: string[] = []
  #callsToSkip = 0
  /** A flush that fails, as on a full disk, also begins a new log. The old log's spare is then the only copy on disk. */
  #isFlushDue = false
  readonly #mutex = new Mutex()

  private constructor(level: Level) {
    this.#level = level
    this.#dir = level.location
    this.#current = new RememberedFile(join(this.#dir, 'CURRENT'))
  }

  /** Call this right after the database has opened. It has then moved all earlier logs into tables. */
  static async open(level: Level): Promise<LevelFileGuard> {
    const guard = new LevelFileGuard(level)
    const at = (name: string) => join(level.location, name)
    for (const name of await readdir(level.location)) if (name.startsWith(SPARE)) fs.rmSync(at(name), { force: true })
    guard.#manifest = watchWithSpare(at(fs.readFileSync(at('CURRENT'), 'latin1').trim()))
    await guard.#followLog()
    return guard
  }

  /** Runs a write to the database, and makes sure that the next start will find it. */
  write(write: () => Promise<void>): Promise<void> {
    return this.#mutex.run(async () => {
      await write()
      await this.#checkLog(true)
    })
  }

  /** Call this after a compaction, which deletes the log. Its spare would keep the space and the erased values. */
  releaseOldLogs(): Promise<void> {
    return this.#mutex.run(async () => {
      await this.#checkLog(false)
      this.#dropOldSpares()
    })
  }

  /** Saves what was lost. Returns the losses since the last call, including those that a write has found. */
  rescue(): Promise<FileLoss[]> {
    return this.#mutex.run(async () => {
      await this.#checkManifest()
      await this.#checkLog(false)
      this.#dropOldSpares()
      if (fs.existsSync(this.#dir)) this.#losses.push(...(await this.#current.rescue()))
      return this.#losses.splice(0)
    })
  }

  /** Moves the log's content into a table, so that a stopped node has nothing to lose with its log. */
  emptyLog(): Promise<void> {
    return this.#mutex.run(async () => {
      await this.#checkLog(false)
      if (this.#log?.size === 0) return
      await this.#flush()
      await this.#followLog()
    })
  }

  /** The paths of the tables that LevelDB needs, and that are gone. */
  async findLostTables(): Promise<string[]> {
    if (this.#callsToSkip-- > 0) return this.#lostTables
    const before = this.#listTables()
    this.#callsToSkip = Math.floor(before.size / TABLES_PER_CALL)
    for (const name of await readdir(this.#dir)) if (/^\d+\.(ldb|sst)$/.test(name)) before.delete(numberOf(name))
    // A compaction may have dropped a table meanwhile.
    const lost = before.size === 0 ? [] : [...this.#listTables()].filter((number) => before.has(number))
    this.#lostTables = lost.map((number) => join(this.#dir, `${String(number).padStart(6, '0')}.ldb`))
    return this.#lostTables
  }

  /** Call this before the database closes. */
  async close(): Promise<void> {
    if (this.#log === undefined && this.#manifest === undefined) return
    // A database that takes no more writes must still close. The next start has the spares.
    await this.rescue().catch(() => {})
    for (const file of [this.#log, this.#manifest]) if (file !== undefined) fs.closeSync(file.fd)
    this.#log = undefined
    this.#manifest = undefined
  }

  #listTables(): Set<number> {
    const lines = this.#level.getProperty('leveldb.sstables').matchAll(/^ (\d+):\d+\[/gm)
    return new Set(Array.from(lines, ([, number]) => Number(number)))
  }

  async #checkLog(hasWritten: boolean): Promise<void> {
    const log = this.#log
    const sizeBefore = log?.size ?? 0
    const kind = log?.findLoss()
    const hasGrown = log !== undefined && log.size > sizeBefore
    if (kind === null && (hasGrown || !hasWritten)) return
    // LevelDB begins a new log every few megabytes. It then flushes the old one and deletes it.
    const next = this.#isFlushDue ? undefined : await this.#followLog()
    if (next !== undefined && (!hasWritten || hasGrown || next.size > 0)) return
    this.#isFlushDue = true
    await this.#replaceLog()
    this.#isFlushDue = false
    if (next === undefined && log && kind) this.#losses.push({ path: log.path, kind })
  }

  async #replaceLog(): Promise<void> {
    for (let flushes = 0; flushes < FLUSHES_MAX; flushes++) {
      await this.#flush()
      // LevelDB reports a failed flush only at the next write.
      await this.#level.del('/')
      if ((await this.#followLog()) !== undefined) return
    }
    throw new NodeError(`the write-ahead log in ${this.#dir} was lost, and no new one can be created`)
  }

  /** Any compaction begins with a flush. This range has no keys, so no table is rewritten. */
  #flush(): Promise<void> {
    return this.#level.compactRange('\0', '\0')
  }

  /** Turns to the newest log and returns it, if there is a newer one. */
  async #followLog(): Promise<WatchedFile | undefined> {
    const old = this.#log
    const name = logsAmong(await readdir(this.#dir)).at(-1)
    if (name === undefined || (old !== undefined && numberOf(name) <= numberOf(basename(old.path)))) return undefined
    const next = watchWithSpare(join(this.#dir, name))
    // A compaction may have replaced this log too since the listing.
    if (next === undefined) return await this.#followLog()
    this.#log = next
    if (old !== undefined) {
      fs.closeSync(old.fd)
      this.#olderLogs.add(old.path)
    }
    this.#dropOldSpares()
    return next
  }

  #dropOldSpares(): void {
    for (const path of this.#olderLogs) {
      if (fs.statSync(path, { throwIfNoEntry: false }) !== undefined) continue
      fs.rmSync(spareOf(path), { force: true })
      this.#olderLogs.delete(path)
    }
  }

  async #checkManifest(): Promise<void> {
    const manifest = this.#manifest
    const kind = manifest?.findLoss()
    if (!manifest || !kind) return
    const { path } = manifest
    // With an incomplete manifest, LevelDB would delete the tables that it does not list.
    fs.rmSync(path, { force: true })
    if (kind === 'truncated' || !tryLink(spareOf(path), path)) {
      fs.closeSync(manifest.fd)
      this.#manifest = undefined
    }
    this.#losses.push({ path, kind })
    await syncDir(this.#dir)
  }
}

/** Returns undefined if the file is gone. */
function watchWithSpare(path: string): WatchedFile | undefined {
  try {
    const file = new WatchedFile(path, fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW))
    tryLink(path, spareOf(path))
    return file
  } catch (error) {
    if (isAbsence(error)) return undefined
    throw error
  }
}

/** Some file systems have no hard links, and a running node is safe without them. */
function tryLink(from: string, to: string): boolean {
  try {
    fs.linkSync(from, to)
    return true
  } catch {
    return false
  }
}
