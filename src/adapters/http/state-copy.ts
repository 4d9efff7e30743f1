/**
 * A private, writable copy of the state for the server that serves reads (reader.ts). The state itself is read-only
 * there, but many servers write when they start or open a database.
 *
 * The copy has limited room. `plan` fills it with databases first, and then with the smallest files. Everything else
 * becomes a symbolic link to the state, and cannot be written.
 *
 * The copy goes out of date when a ledger changes the state, or when the server writes to the copy. There are four ways
 * to repair it. `rebuild` copies the affected files again, and needs the server to be stopped. `refresh` overwrites
 * SQLite databases in place under a paused server, which saves a restart after each ledger. `takeBack` undoes a
 * read's writes to logs, sessions and caches, also under a paused server (see passing-writes.ts). `bringIn` does the
 * opposite for the sessions and log lines of promoted reads, which would otherwise restart the server for each visitor.
 *
 * Invariant: a refresh must look to SQLite like a commit by another process. So no connection may be in a transaction,
 * each file keeps its inode, and the change counter or WAL-index and the schema cookie get values that no connection
 * has seen.
 */
import * as fs from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isMadeByReading, nextFileTime } from '../changes.js'
import { type Entries, findWritten, listEntries, roomIn } from '../files.js'
import type { OpenFile } from '../machine.js'
import { hasHotJournal } from '../rollback-journal.js'
import { CHANGE_COUNTER_AT, canCheckpoint, checkpointInPlace, isLocked, journalModeOf, resetLog } from '../wal.js'
import {
  chooseRemedy,
  Doubt,
  hashStart,
  isNamedAsLog,
  isNamedAsSession,
  keepsAccessTimes,
  kindOf,
  mayBeRemembered,
  type Remedy,
  type Write,
  wasRead
} from './passing-writes.js'

/** A file takes at least this much room. */
const BLOCK_BYTES = 4096
const CHUNK_BYTES = 256 * 1024
const PAGE_BYTES_MIN = 512n
/** A folder with more entries than this is linked as a whole if it has no room, unless it holds a database. */
const LINKS_MAX = 256
/** A connection parses the schema again when this number of the database's header changes. */
const SCHEMA_COOKIE_AT = 40
/** A read that leaves more files than this in doubt restarts the server, since each takes a descriptor. */
const DOUBTS_MAX = 128
const KINDS_MAX = 4096

type Way = 'folder' | 'copy' | 'link'

const parentOf = (path: string): string => (path.includes('/') ? dirname(path) : '')

/** Chooses what is copied: databases first, then the smallest. A folder comes before its content. */
function plan(entries: Entries, room: number, isDatabase: (path: string) => boolean): Map<string, Way> {
  const children = new Map<string, string[]>()
  /** The bytes that each path takes, with all that is below it. */
  const costs = new Map<string, number>()
  /** The databases and the folders that lead to them, if not everything fits. */
  const first = new Set<string>()
  for (const [path, stats] of [...entries].reverse()) {
    const parent = parentOf(path)
    const cost = (costs.get(path) ?? 0) + BLOCK_BYTES + (stats.isFile() ? Number(stats.size) : 0)
    costs.set(path, cost).set(parent, (costs.get(parent) ?? 0) + cost)
    const siblings = children.get(parent) ?? []
    siblings.push(path)
    children.set(parent, siblings)
  }
  for (const path of (costs.get('') ?? 0) > room ? entries.keys() : []) {
    if (isDatabase(path)) for (let each = path; each !== ''; each = parentOf(each)) first.add(each)
  }
  const ways = new Map<string, Way>()
  const costOf = (path: string) => costs.get(path) ?? 0
  const visit = (folder: string): void => {
    const inner = children.get(folder) ?? []
    for (const path of inner.sort((a, b) => Number(first.has(b)) - Number(first.has(a)) || costOf(a) - costOf(b))) {
      const isFolder = entries.get(path)?.isDirectory() === true
      const isOpened = isFolder && (first.has(path) || (children.get(path)?.length ?? 0) <= LINKS_MAX)
      let way: Way = isFolder ? 'folder' : 'copy'
      if (costOf(path) > room && !isOpened) way = 'link'
      ways.set(path, way)
      if (way !== 'link') room -= isFolder ? BLOCK_BYTES : costOf(path)
      if (way === 'folder') visit(path)
    }
  }
  visit('')
  return ways
}

/** Returns a 32-bit field of a database's header, plus one. */
function readIncremented(fd: number, offset: number): Buffer {
  const field = Buffer.alloc(4)
  fs.readSync(fd, field, 0, field.length, offset)
  field.writeUInt32BE((field.readUInt32BE() + 1) >>> 0)
  return field
}

/** Writes only the chunks that differ. The file stays the one that the server has open. */
function updateInPlace(from: string, to: string): void {
  const source = fs.openSync(from, 'r')
  const target = fs.openSync(to, 'r+')
  const wanted = Buffer.alloc(CHUNK_BYTES)
  const present = Buffer.alloc(CHUNK_BYTES)
  try {
    const counter = readIncremented(target, CHANGE_COUNTER_AT[0])
    const cookie = readIncremented(target, SCHEMA_COOKIE_AT)
    let at = 0
    for (let size = 1; size > 0; at += size) {
      size = fs.readSync(source, wanted, 0, CHUNK_BYTES, at)
      const had = present.subarray(0, fs.readSync(target, present, 0, size, at))
      if (!had.equals(wanted.subarray(0, size))) fs.writeSync(target, wanted, 0, size, at)
    }
    fs.ftruncateSync(target, at)
    // The agreed values may be ones that the server has seen with other content, so the copy counts on from its own.
    for (const offset of CHANGE_COUNTER_AT) if (offset < at) fs.writeSync(target, counter, 0, 4, offset)
    if (SCHEMA_COOKIE_AT < at) fs.writeSync(target, cookie, 0, 4, SCHEMA_COOKIE_AT)
  } finally {
    for (const fd of [source, target]) fs.closeSync(fd)
  }
}

export class StateCopy {
  readonly dir: string
  readonly stateDir: string
  /** The state's files when they were last listed. */
  #agreed: Entries = new Map()
  #ways = new Map<string, Way>()
  /** The paths of the state that have changed since the copy has followed them. */
  readonly #changed = new Set<string>()
  /** The copy's files when they were last listed. */
  #copied: Entries = new Map()
  /** The listing before that. */
  #previous: Entries = new Map()
  /** The listing of the last `peekWrites`. */
  #peeked: Entries = new Map()
  readonly #atStart = new Map<string, Write['atStart']>()
  /** The hashes of the logs that the start has written. */
  readonly #logsAtStart = new Map<string, string | undefined>()
  /** The kinds of files that this run of the server has shown not to keep in memory. */
  readonly #cleared = new Set<string>()
  #seesReads: boolean | undefined
  /** What the server has written to the copy. */
  readonly #written = new Set<string>()
  readonly #linkedInodes = new Map<string, bigint | undefined>()
  /**
   * The generation of the copy's WAL-indexes. Each refresh raises it, so that every connection drops its cache (see
   * ../wal-index.ts).
   */
  #generation = 0
  #room: number | null = null

  /** @param folder is replaced */
  constructor(
    stateDir: string,
    private readonly folder: string,
    private readonly roomMax = Number.POSITIVE_INFINITY
  ) {
    this.stateDir = resolve(stateDir)
    this.dir = `${folder}/state`
  }

  /** True if the state has changed since the copy has followed it. */
  get isBehind(): boolean {
    return this.#changed.size > 0
  }

  /** Lists the state again, and records what has changed. */
  look(): void {
    const now = listEntries(this.stateDir)
    for (const path of findWritten(this.#agreed, now)) {
      // A WAL-index changes in each ledger that has requests. It holds no data, and the copy has its own.
      const isIndex = path.endsWith('-shm') && journalModeOf(`${this.stateDir}/${path.slice(0, -4)}`) === 'wal'
      if (!isIndex) this.#changed.add(path)
    }
    this.#agreed = now
  }

  /** Returns what `findWrites` would, and leaves it for that. */
  peekWrites(): string[] {
    const now = listEntries(this.dir)
    this.#peeked = now
    return findWritten(this.#copied, now).filter((path) => !isMadeByReading(path, now.get(path)?.size))
  }

  /**
   * Returns what the server has written since the last call. It is taken back by the next `refresh` or `rebuild`.
   *
   * @param isPeeked the listing of `peekWrites` is recent enough
   */
  findWrites(isPeeked = false): string[] {
    const before = this.#copied
    const now = isPeeked ? this.#peeked : listEntries(this.dir)
    this.#previous = before
    this.#copied = now
    const all = findWritten(before, now)
    for (const path of all) this.#written.add(path)
    return all.filter((path) => !isMadeByReading(path, now.get(path)?.size))
  }

  /** Records what the server's start has read and written. Those writes stay in the copy until it is rebuilt. */
  async noteStart(): Promise<void> {
    const written = this.findWrites()
    this.#atStart.clear()
    this.#logsAtStart.clear()
    this.#cleared.clear()
    for (const path of written) {
      this.#atStart.set(path, 'written')
      const stats = this.#copied.get(path)
      if (stats?.isFile() && isNamedAsLog(path))
        this.#logsAtStart.set(path, hashStart(`${this.dir}/${path}`, stats.size))
    }
    for (const [path, stats] of this.#copied) {
      const before = this.#previous.get(path)
      const isRead = wasRead(stats) || (before?.ino === stats.ino && before.atimeNs !== stats.atimeNs)
      if (stats.isFile() && isRead) this.#atStart.set(path, 'read')
    }
    this.#seesReads ??= await keepsAccessTimes(this.folder)
    if (written.length > 0) await nextFileTime()
  }

  /** True for a database of the state, and for its journal or log. */
  isDatabase(path: string): boolean {
    return journalModeOf(`${this.stateDir}/${path.replace(/-(wal|shm|journal)$/, '')}`) !== null
  }

  /**
   * If the server may remember some of these writes of the last `findWrites`, this repeats the read to find out. It
   * then returns true, and the next `findWrites` lists the writes of both reads.
   */
  async clearDoubts(paths: string[], repeat: () => Promise<unknown>): Promise<boolean> {
    const writes = paths.map((path) => this.#describe(path))
    const open = writes.filter((write) => this.#isInDoubt(write))
    const isHopeless =
      !this.#seesReads ||
      open.length > DOUBTS_MAX ||
      open.some(({ after }) => after === undefined) ||
      writes.some((write) => chooseRemedy(write) === 'restart')
    if (open.length === 0 || isHopeless) return false
    const doubts = open.map((write) => new Doubt(write, `${this.dir}/${write.path}`))
    const [before, between] = [this.#previous, this.#copied]
    await repeat()
    const made = this.findWrites().flatMap((path) => (between.has(path) ? [] : this.#describe(path)))
    this.#copied = before
    if (this.#cleared.size > KINDS_MAX) this.#cleared.clear()
    if (Doubt.areCleared(doubts, made)) for (const write of open) this.#cleared.add(kindOf(write))
    return true
  }

  #describe(path: string, hold?: Write['hold']): Write {
    return {
      path,
      before: this.#previous.get(path),
      after: this.#copied.get(path),
      atStart: this.#atStart.get(path),
      hold
    }
  }

  #isInDoubt(write: Write): boolean {
    return mayBeRemembered(write) && !this.#cleared.has(kindOf(write))
  }

  #chooseRemedy(write: Write): Remedy {
    const { path, before, hold } = write
    const remedy = this.#isInDoubt(write) ? 'restart' : chooseRemedy(write)
    if (remedy !== 'truncate' || hold === 'appending') return remedy
    // A file also grows when it is written anew, and cutting it would then corrupt it.
    const hash = hashStart(`${this.dir}/${path}`, before?.size ?? 0n)
    return hash !== undefined && hash === this.#logsAtStart.get(path) ? remedy : 'restart'
  }

  /**
   * Undoes these writes of the last `findWrites` under a paused server. Returns false if it must restart instead.
   *
   * @param holds how the server holds the copy's files
   */
  takeBack(writes: string[], holds: Map<string, Write['hold']>): boolean {
    if (!this.#seesReads) return false
    const remedies = writes.map((path) => this.#chooseRemedy(this.#describe(path, holds.get(path))))
    if (remedies.includes('restart')) return false
    for (const [index, path] of writes.entries()) {
      const place = `${this.dir}/${path}`
      if (remedies[index] === 'truncate') fs.truncateSync(place, Number(this.#previous.get(path)?.size ?? 0))
      else if (remedies[index] === 'restore') {
        fs.rmSync(place, { force: true })
        if (this.#ways.get(path) === 'copy') this.#make(path, 'copy')
      }
      const stats = fs.lstatSync(place, { bigint: true, throwIfNoEntry: false })
      if (stats === undefined) this.#copied.delete(path)
      else this.#copied.set(path, stats)
      // The names of sessions are endless, so only those are remembered that a rebuild must still see to.
      if (remedies[index] === 'restore') this.#written.delete(path)
    }
    return true
  }

  /** Lists the changes of the state that `bringIn` may be able to follow. */
  listPassingChanges(): string[] {
    const isPassing = (path: string) =>
      (isNamedAsLog(path) || isNamedAsSession(path)) &&
      this.#agreed.get(path)?.isFile() === true &&
      this.#ways.get(path) !== 'link' &&
      (parentOf(path) === '' || this.#ways.get(parentOf(path)) === 'folder') &&
      !this.isDatabase(path)
    return [...this.#changed].filter(isPassing)
  }

  /**
   * Copies these files from the state under a paused server. Returns false if it must restart instead. A file qualifies
   * if the server has never read it, or has shown that it goes by files of that kind and not by its memory.
   */
  bringIn(paths: string[], holds: Map<string, Write['hold']>): boolean {
    const qualifies = (path: string): boolean => {
      const [before, hold, atStart] = [this.#copied.get(path), holds.get(path), this.#atStart.get(path)]
      if (atStart === 'read' || hold === 'other' || before?.isFile() === false) return false
      if (isNamedAsLog(path)) return before !== undefined && !wasRead(before)
      return hold === undefined && atStart === undefined && this.#cleared.has(kindOf({ path, before }))
    }
    const bytes = paths.reduce((sum, path) => sum + Number(this.#agreed.get(path)?.size) + BLOCK_BYTES, 0)
    if (!this.#seesReads || !paths.every(qualifies) || bytes > roomIn(this.dir) / 4) return false
    for (const path of paths) {
      const place = `${this.dir}/${path}`
      // This keeps the inode of a log that is open.
      fs.writeFileSync(place, fs.readFileSync(`${this.stateDir}/${path}`))
      const stats = fs.lstatSync(place, { bigint: true })
      this.#copied.set(path, stats)
      this.#ways.set(path, 'copy')
      this.#changed.delete(path)
      if (this.#logsAtStart.has(path)) this.#logsAtStart.set(path, hashStart(place, stats.size))
    }
    return true
  }

  /**
   * Lists the databases that must be brought up to date, for these writes and for the changes of the state. Returns null
   * if the server must restart instead, as when another kind of file has changed, which it may have cached.
   *
   * @param passing the changes that are left to `bringIn`
   */
  findDatabases(writes: string[], passing: string[] = []): string[] | null {
    const left = new Set(passing)
    const changes = [...this.#changed].filter((path) => !left.has(path))
    const paths = [...changes, ...writes].map((path) => path.replace(/-(wal|shm|journal)$/, ''))
    const isLinked = (path: string) => this.#ways.get(path) === 'link'
    const isKept = (path: string) => {
      const mode = journalModeOf(`${this.stateDir}/${path}`)
      if (mode === null) return false
      // A database and its hot journal are only consistent together, so both must be copied afresh.
      if (hasHotJournal(`${this.stateDir}/${path}`)) return false
      // The node replaces a file of its replica by another one at times, which an open database would not notice.
      if (isLinked(path)) return this.#linkedInodes.get(path) === this.#agreed.get(path)?.ino
      const growth = Number((this.#agreed.get(path)?.size ?? 0n) - (this.#copied.get(path)?.size ?? 0n))
      return mode === journalModeOf(`${this.dir}/${path}`) && growth <= roomIn(this.dir) / 4
    }
    const databases = [...new Set(paths)]
    return databases.every(isKept) ? databases : null
  }

  /**
   * Brings databases up to date under a paused server. Returns false if one of its connections might not
   * notice, so that the server must restart.
   */
  refresh(databases: string[], open: OpenFile[]): boolean {
    if (databases.some((path) => isLocked(open, `${this.dir}/${path}`))) return false
    // A worker that died in a transaction has left a journal, which SQLite would play back over the new content.
    if (databases.some((path) => hasHotJournal(`${this.dir}/${path}`))) return false
    this.#generation++
    for (const path of databases.filter((each) => this.#ways.get(each) !== 'link')) {
      const agreed = `${this.stateDir}/${path}`
      const copy = `${this.dir}/${path}`
      const hasLog = journalModeOf(copy) === 'wal'
      if (hasLog && !canCheckpoint(open, copy)) return false
      this.#written.add(path)
      if (hasLog) checkpointInPlace(copy, this.#generation)
      updateInPlace(agreed, copy)
      if (hasLog) resetLog(copy, this.#generation)
    }
    for (const path of this.#changed) this.#written.add(path)
    this.#changed.clear()
    this.#copied = listEntries(this.dir)
    return true
  }

  /**
   * Makes the copy equal to the state. No server may be running. Returns false if time ran out, and it must be called
   * again.
   */
  rebuild(limitMs: number): boolean {
    const endMs = performance.now() + limitMs
    this.#room ??= this.#open()
    this.findWrites()
    const isDatabase = (path: string) =>
      Number(this.#agreed.get(path)?.size) > 0 &&
      (this.#agreed.get(path)?.size as bigint) % PAGE_BYTES_MIN === 0n &&
      journalModeOf(`${this.stateDir}/${path}`) !== null
    const ways = plan(this.#agreed, this.#room, isDatabase)
    for (const path of this.#copied.keys()) {
      const isRight = ways.get(path) === this.#ways.get(path) && !this.#changed.has(path) && !this.#written.has(path)
      if (!isRight || !ways.has(path)) fs.rmSync(`${this.dir}/${path}`, { recursive: true, force: true })
    }
    this.#ways = ways
    this.#changed.clear()
    this.#written.clear()
    const present = listEntries(this.dir)
    let isWhole = true
    for (const [path, way] of ways) {
      if (way === 'link') this.#linkedInodes.set(path, this.#agreed.get(path)?.ino)
      if (present.has(path)) continue
      isWhole &&= performance.now() < endMs
      if (isWhole) this.#make(path, way)
    }
    this.#copied = listEntries(this.dir)
    return isWhole
  }

  #make(path: string, way: Way): void {
    const from = `${this.stateDir}/${path}`
    const to = `${this.dir}/${path}`
    if (way === 'folder') fs.mkdirSync(to)
    else if (way === 'link') fs.symlinkSync(from, to)
    else if (this.#agreed.get(path)?.isSymbolicLink()) fs.symlinkSync(fs.readlinkSync(from), to)
    else fs.copyFileSync(from, to, fs.constants.COPYFILE_FICLONE)
  }

  /**
   * Creates the empty copy, and returns how many bytes it may take. That is at most half of the free space, because the
   * node restarts a program that fills three quarters of /tmp.
   */
  #open(): number {
    fs.rmSync(this.folder, { recursive: true, force: true })
    fs.mkdirSync(this.folder, { mode: 0o700 })
    fs.mkdirSync(this.dir)
    fs.symlinkSync(resolve(this.stateDir, '../bin'), `${this.folder}/bin`)
    return Math.min(roomIn(this.dir) / 2, this.roomMax)
  }
}
