/**
 * A private, writable copy of the state for the server that serves reads (reader.ts). It lies in memory while it fits
 * there, and then on the disk. A file for which neither has room is a read-only link to the state.
 *
 * The copy goes out of date when a ledger changes the state, or when the server writes to the copy. `rebuild` repairs
 * all of it, and needs the server to be stopped. `refresh` repairs one database under a paused server.
 *
 * Invariants:
 * - After `look` and `scan`, the copy differs from the state only where `#stale` says, and in databases' counters.
 * - A refresh looks to SQLite like a commit by another process. So no connection may be in a transaction, each file
 *   keeps its inode, and the change counter or WAL-index and the schema cookie get values that no connection has seen.
 */
import * as fs from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isAdapterRecord } from '../../base/model/times-file.ts'
import { isMadeByReading, isReaderTable } from '../changes.ts'
import { blocksBetween, copyBlocks, findDifferingBlocks, readBlock, withFile } from '../file-blocks.ts'
import { type Entries, findWritten, listEntries } from '../files.ts'
import { type OpenFile, orElse } from '../machine.ts'
import { parentOf } from '../mirror-plan.ts'
import { hasHotJournal } from '../rollback-journal.ts'
import { findChangedTables, readLog } from '../sqlite-rows.ts'
import { CHANGE_COUNTER_AT, canCheckpoint, checkpointInPlace, isLocked, journalModeOf, resetLog } from '../wal.ts'
import { agreedStateDir, findLeftOut, isInOwnMemory, roomForCopy, sortListings } from './copy-layout.ts'
import { CopyTimes } from './copy-times.ts'
import type { Change } from './disposable.ts'
import { FolderWatch, hasOnlyNewChangeTime, type Write } from './folder-watch.ts'

/** A smaller file is copied whole. */
const PATCHED_BYTES_MIN = 1024 * 1024
/** A connection parses the schema again when this number of the database's header changes. */
const SCHEMA_COOKIE_AT = 40
const COMPANION = /-(wal|shm|journal)$/
const IS_ROOT = process.geteuid?.() === 0

/** For some files, the blocks that a ledger has changed. */
export type ChangedBlocks = [path: string, blocks: number[]][]

/** Returns a 32-bit field of a database's header, plus one. */
function readIncremented(fd: number, offset: number): Buffer {
  const field = Buffer.alloc(4)
  fs.readSync(fd, field, 0, field.length, offset)
  field.writeUInt32BE((field.readUInt32BE() + 1) >>> 0)
  return field
}

function readFirstBlockWithoutCounters(database: string): Buffer {
  const block = withFile(database, 'r', (fd) => Buffer.from(readBlock(fd, 0)))
  for (const offset of [...CHANGE_COUNTER_AT, SCHEMA_COOKIE_AT]) block.subarray(offset, offset + 4).fill(0)
  return block
}

export class StateCopy {
  private readonly folders: string[]
  private readonly isHidden
  readonly stateDir: string
  /** The state's files when they were last listed. */
  agreed: Entries = new Map()
  /** The paths of the state that have changed since the copy has followed them. */
  readonly changed = new Set<string>()
  /** What the server has written, and nobody has dealt with yet. */
  readonly writes = new Map<string, Write>()
  /** The files that are links, with the inodes of their targets. */
  readonly links = new Map<string, bigint>()
  readonly times = new CopyTimes()
  watch = new FolderWatch('')
  /** The paths that may differ, each with its blocks if those are known. */
  readonly #stale = new Map<string, Set<number> | null>()
  /** Each refresh raises the generation of the WAL-indexes, so that connections drop their caches (../wal-index.ts). */
  #generation = 0
  #room = 0
  #isWhole = false

  /** @param folders are replaced, unless the node has made the copy's place. It moves to the next when it outgrows one. */
  constructor(stateDir: string, folders: string[], isHidden = (_path: string) => false) {
    this.folders = folders
    this.isHidden = isHidden
    this.stateDir = resolve(stateDir)
  }

  get dir(): string {
    return this.watch.root
  }

  /** Lists the state again, and records what has changed. @param known since the last call */
  look(known: ChangedBlocks = []): void {
    const [now, blocksOf] = [listEntries(this.stateDir), new Map(known)]
    for (const paths of [now, blocksOf])
      for (const path of paths.keys()) if (isAdapterRecord(path) || this.isHidden(path)) paths.delete(path)
    for (const path of new Set([...findWritten(this.agreed, now), ...blocksOf.keys()])) {
      const blocks = blocksOf.get(path)
      this.#noteStale(path, blocks?.concat(blocksBetween(this.agreed.get(path)?.size ?? 0, now.get(path)?.size ?? 0)))
      // A WAL-index changes in each ledger that has requests. It holds no data, and the copy has its own.
      if (!path.endsWith('-shm') || this.databaseOf(path) === null) this.changed.add(path)
    }
    this.agreed = now
    for (const path of this.times.look(this.stateDir, now)) {
      this.#noteStale(path, [])
      this.changed.add(path)
    }
  }

  /**
   * Returns what the server has written since the last call, and adds that to `writes`.
   *
   * @param suspects files that count as written, whatever their times say
   */
  async scan(suspects: string[] = []): Promise<Write[]> {
    return (await this.watch.scan(suspects)).filter((write) => {
      const { path, after } = write
      this.#noteStale(path)
      if (isReaderTable(`${this.dir}/${path}`)) return false
      // As root, SQLite sets the owner of a log or a journal whenever it opens it.
      const isReopened = IS_ROOT && COMPANION.test(path) && hasOnlyNewChangeTime(write)
      const isOfReading = isReopened || isMadeByReading(path, after?.size)
      if (isOfReading && journalModeOf(`${this.dir}/${path.replace(COMPANION, '')}`)) return false
      return this.writes.set(path, { ...(this.writes.get(path) ?? write), after })
    })
  }

  /** For a file that the server has only touched, as a lock is. It needs no repair but for its time. */
  forgetWrite(path: string): void {
    this.writes.delete(path)
    this.times.noteUndated(path)
    this.#noteFolderOf(path)
  }

  /** True if the server has changed a file's agreed time. A database counts by its rows alone. */
  hasNewTime(path: string): boolean {
    const { before, after } = this.writes.get(path) ?? {}
    const isMoved = after?.isFile() === true && after.mtimeNs !== before?.mtimeNs
    return this.times.areAgreed && isMoved && this.databaseOf(path) === null
  }

  /** Returns the state's database that this path is, or whose journal or log it is. */
  databaseOf(path: string): string | null {
    const main = path.replace(COMPANION, '')
    return this.agreed.has(main) && journalModeOf(`${this.stateDir}/${main}`) !== null ? main : null
  }

  /** Tells how an entry of the copy differs from that of the state. What cannot be compared counts as changed. */
  compare(path: string): Change[] {
    const [old, now] = [this.agreed.get(path), this.watch.entries.get(path)]
    if (!old?.isFile() || !now?.isFile() || ((old.mode ^ now.mode) & 0o500n) !== 0n)
      return [{ path: (now ?? old)?.isDirectory() ? `${path}/` : path }]
    try {
      if (this.databaseOf(path) === null) return old.size === now.size && !this.#blocksOf(path).size ? [] : [{ path }]
      if (this.isIntact(path)) return []
      const tables = findChangedTables(`${this.stateDir}/${path}`, `${this.dir}/${path}`, this.#blocksOf(path))
      return tables?.map((table) => ({ path, table })) ?? [{ path }]
    } catch {
      return [{ path }]
    }
  }

  /**
   * True if a database has no log, and differs from the state's only in its counters, as after a commit that has stored
   * the same values again. It then needs no refresh, which would make each connection parse the schema again.
   */
  isIntact(path: string): boolean {
    const [agreed, copy] = [`${this.stateDir}/${path}`, `${this.dir}/${path}`]
    if (fs.existsSync(`${agreed}-wal`) || fs.existsSync(`${copy}-wal`)) return false
    const isEqual = () =>
      [...this.#blocksOf(path)].every((block) => block === 0) &&
      readFirstBlockWithoutCounters(agreed).equals(readFirstBlockWithoutCounters(copy))
    return orElse(isEqual, false)
  }

  /** True if `refresh` can bring this database up to date, as far as its files tell. */
  canRefresh(path: string): boolean {
    const agreed = `${this.stateDir}/${path}`
    // A database is only consistent together with a hot journal or a log, so all must be copied afresh.
    if (hasHotJournal(agreed) || this.agreed.get(`${path}-wal`)?.size) return false
    // The node replaces a file of its replica by another one at times, which an open database would not notice.
    if (this.links.has(path)) return this.links.get(path) === this.agreed.get(path)?.ino
    return journalModeOf(agreed) === journalModeOf(`${this.dir}/${path}`)
  }

  hasRoomFor(paths: string[]): boolean {
    const sizeIn = (entries: Entries) => paths.reduce((sum, path) => sum + Number(entries.get(path)?.size ?? 0), 0)
    return sizeIn(this.agreed) - sizeIn(this.watch.entries) <= roomForCopy(this.dir) / 2
  }

  /** Brings a database up to date. Returns false if a connection might not notice, so that the server must restart. */
  refresh(path: string, open: OpenFile[]): boolean {
    const copy = `${this.dir}/${path}`
    // A worker that died in a transaction has left a journal, which SQLite would play back over the new content.
    if (isLocked(open, copy) || hasHotJournal(copy)) return false
    if (this.links.has(path)) return true
    const hasLog = journalModeOf(copy) === 'wal'
    if (hasLog && !canCheckpoint(open, copy)) return false
    // A timer may have written since the last scan.
    if (this.watch.update([path]).length > 0) this.#noteStale(path)
    if (hasLog) {
      const { pages = [], pageBytes = 0, pageCount = 0 } = readLog(copy) ?? {}
      for (const [page] of pages) this.#noteStale(path, blocksBetween((page - 1) * pageBytes, page * pageBytes))
      if (pageCount > 0) this.#noteStale(path, blocksBetween(pageCount * pageBytes, fs.statSync(copy).size))
      checkpointInPlace(copy, ++this.#generation)
    }
    withFile(copy, 'r+', (fd) => {
      const [counter, cookie] = [readIncremented(fd, CHANGE_COUNTER_AT[0]), readIncremented(fd, SCHEMA_COOKIE_AT)]
      copyBlocks(`${this.stateDir}/${path}`, copy, this.#blocksOf(path).add(0))
      if (fs.fstatSync(fd).size <= CHANGE_COUNTER_AT[1]) return
      // The agreed values may be ones that the server has seen with other content, so the copy counts on from its own.
      for (const offset of CHANGE_COUNTER_AT) fs.writeSync(fd, counter, 0, 4, offset)
      fs.writeSync(fd, cookie, 0, 4, SCHEMA_COOKIE_AT)
    })
    this.#noteStale(path, [0])
    if (hasLog) resetLog(copy, this.#generation)
    this.times.noteUndated(path)
    this.#noteFolderOf(path)
    for (const written of this.watch.update([path, `${path}-wal`, `${path}-shm`]))
      if (written.path !== path) this.#noteStale(written.path)
    return true
  }

  /** Makes the copy equal to the state. Returns false if time ran out, and it must be called again. */
  async rebuild(limitMs: number, suspects: string[] = []): Promise<boolean> {
    if (this.#isWhole) await this.scan(suspects)
    this.#isWhole = false
    this.watch.close()
    this.#shareDisk()
    const plan = () => findLeftOut(this.agreed, this.#room, (path) => this.databaseOf(path) !== null)
    while (this.folders.length > 0 && (this.dir === '' || plan().size > 0)) this.#move()
    const leftOut = plan()
    for (const path of [...leftOut, ...this.links.keys()])
      if (leftOut.has(path) !== this.links.has(path)) this.#noteStale(path)
    this.links.clear()
    for (const path of leftOut) this.links.set(path, this.agreed.get(path)?.ino ?? 0n)
    const endMs = performance.now() + limitMs
    // A folder comes before its content.
    for (const path of [...this.#stale.keys()].sort()) {
      if (performance.now() >= endMs || !this.#make(path, endMs)) return false
    }
    sortListings(this.dir)
    this.watch.restart()
    this.times.noteFolders(this.agreed)
    this.changed.clear()
    this.writes.clear()
    this.#isWhole = true
    return true
  }

  /** The copies of other readers grow at the same time, and have counted on the same free space. */
  #shareDisk(): void {
    if (this.dir === '' || isInOwnMemory(this.dir)) return
    const needed = this.agreed.values().reduce((sum, { size }) => sum + Number(size), 0)
    if (needed <= roomForCopy(this.dir)) return
    const taken = listEntries(this.dir)
      .values()
      .reduce((sum, { blocks }) => sum + 512 * Number(blocks), 0)
    this.#room = Math.min(this.#room, roomForCopy(this.dir, taken))
  }

  /** A folder's new time makes a large copy be listed whole, which the session file of each read is not worth. */
  #noteFolderOf(path: string): void {
    if (!this.watch.usesEvents || this.changed.has(path)) this.times.noteUndated(parentOf(path))
  }

  #noteStale(path: string, blocks?: number[]): void {
    const known = this.#stale.has(path) ? this.#stale.get(path) : new Set<number>()
    for (const block of blocks ?? []) known?.add(block)
    this.#stale.set(path, (blocks && known) ?? null)
  }

  #blocksOf(path: string): Set<number> {
    if (this.#stale.get(path) === null)
      this.#stale.set(path, new Set(findDifferingBlocks(`${this.stateDir}/${path}`, `${this.dir}/${path}`)))
    return this.#stale.get(path) ?? new Set()
  }

  /** Returns false if time ran out within the file. */
  #make(path: string, endMs: number): boolean {
    const [from, to, wanted] = [`${this.stateDir}/${path}`, `${this.dir}/${path}`, this.agreed.get(path)]
    // Otherwise the path has gone with its folder, whose place a link may have taken.
    const hasFolder = !path.includes('/') || this.agreed.get(dirname(path))?.isDirectory()
    const found = hasFolder ? fs.lstatSync(to, { throwIfNoEntry: false }) : undefined
    const isPatched = wanted?.isFile() && !this.links.has(path) && wanted.size >= PATCHED_BYTES_MIN
    const stays = isPatched ? found?.isFile() && found.nlink === 1 : wanted?.isDirectory() && found?.isDirectory()
    if (found !== undefined && !stays) fs.rmSync(to, { recursive: true })
    if (wanted !== undefined && isPatched) {
      if (!stays) fs.writeFileSync(to, '')
      if (!stays) this.#stale.set(path, new Set(blocksBetween(0, wanted.size)))
      fs.chmodSync(to, Number(wanted.mode))
      copyBlocks(from, to, this.#blocksOf(path), endMs)
      if (this.#blocksOf(path).size > 0) return false
    } else if (wanted?.isDirectory()) fs.mkdirSync(to, { recursive: true })
    else if (this.links.has(path)) fs.symlinkSync(from, to)
    else if (wanted?.isSymbolicLink()) fs.symlinkSync(fs.readlinkSync(from), to)
    else if (wanted !== undefined) fs.copyFileSync(from, to)
    if (wanted?.isDirectory() === false) this.times.dateNew(this.dir, path)
    this.#stale.delete(path)
    return true
  }

  /** Begins an empty copy. It may take half of the free space: the node restarts a program that nearly fills /tmp. */
  #move(): void {
    const folder = this.folders.shift() as string
    if (this.stateDir !== agreedStateDir) {
      for (const old of [this.dir, folder].filter(Boolean)) fs.rmSync(old, { recursive: true, force: true })
      fs.mkdirSync(folder, { mode: 0o700 })
      fs.mkdirSync(`${folder}/state`)
      fs.symlinkSync(resolve(this.stateDir, '../bin'), `${folder}/bin`)
    }
    this.watch = new FolderWatch(`${folder}/state`)
    this.#room = roomForCopy(this.dir)
    for (const path of this.agreed.keys()) this.#noteStale(path)
  }
}
