/**
 * Checkpoints SQLite's write-ahead logs (the `-wal` files) without SQLite. A log holds random salts, so its bytes
 * differ between nodes although its pages are equal. The adapters therefore move the committed pages into the database
 * before the node hashes the state.
 *
 * There are two ways. `checkpoint` needs the database to be closed, and removes the log. `checkpointInPlace` works
 * under a paused server whose locks allow it, and leaves an index that makes every connection drop its page cache (see
 * wal-index.ts).
 *
 * The log's format is that of sqlite.org/fileformat2.html, section 4.
 */
import * as fs from 'node:fs'
import {
  type Committed,
  collectPages,
  countIndexedFrames,
  FRAME_HEAD_BYTES,
  LOG_HEAD_BYTES,
  pageBytesOf
} from '../sdk/node/committed-pages.ts'
import { withFile } from './file-blocks.ts'
import { findBelow } from './files.ts'
import type { OpenFile } from './machine.ts'
import { type DatabaseShape, decodeGeneration, encodeEmptyIndex, INDEX_BYTES, updateChecksum } from './wal-index.ts'

/** The lowest bit says that the checksums take words as big-endian. */
const MAGIC = 0x377f0682
const DATABASE_MARK = 'SQLite format 3\0'
/** This byte of a database is 2 in WAL mode. */
const WRITE_VERSION_AT = 18
const PAGE_SIZE_AT = 16
/** The file change counter, and its copy, which says that the page count in the header is valid. */
export const CHANGE_COUNTER_AT = [24, 92] as const
/**
 * The file change counter of every database in WAL mode. It is far from the values that SQLite counts up from zero. A
 * connection that last saw the database before its switch to WAL mode notices the switch only by a different counter.
 */
const WAL_CHANGE_COUNTER = 0x8000_0000
const HEADER_BYTES = 100
/** Each process that has the index mapped holds a shared lock on this byte of it. Transactions lock the bytes before it. */
const PRESENCE_LOCK = 'READ 128 128'

/** A log may hold committed writes that cannot be told from rolled-back ones. */
export class UnreadableLog extends Error {}

/** Counts the frames that SQLite would recover after a crash. `isAll` is false if a commit follows that it would drop. */
function countValidFrames(log: Buffer): { frames: number; isAll: boolean } {
  if (log.length <= LOG_HEAD_BYTES) return { frames: 0, isAll: true }
  const magic = log.readUInt32BE(0)
  const pageBytes = pageBytesOf(log)
  const isBigEndian = magic % 2 === 1
  let sum = updateChecksum([0, 0], log.subarray(0, 24), isBigEndian)
  const isSumAt = (at: number) => sum[0] === log.readUInt32BE(at) && sum[1] === log.readUInt32BE(at + 4)
  if (magic >>> 1 !== MAGIC >>> 1 || pageBytes === null || !isSumAt(24)) return { frames: 0, isAll: false }
  const step = FRAME_HEAD_BYTES + pageBytes
  let frames = 0
  let isSound = true
  for (let at = LOG_HEAD_BYTES, count = 1; at + step <= log.length; at += step, count++) {
    const salt = log.readBigUInt64BE(at + 8)
    // Frames with other salts are left from an earlier use of the file.
    const isCurrent = salt === log.readBigUInt64BE(16)
    const page = log.subarray(at + FRAME_HEAD_BYTES, at + step)
    if (isSound) sum = updateChecksum(updateChecksum(sum, log.subarray(at, at + 8), isBigEndian), page, isBigEndian)
    isSound &&= isCurrent && log.readUInt32BE(at) !== 0 && isSumAt(at + 16)
    if (log.readUInt32BE(at + 4) === 0) continue
    if (isSound) frames = count
    else if (isCurrent || salt === 0n) return { frames, isAll: false }
  }
  return { frames, isAll: true }
}

/**
 * Reads the committed transactions of a log. Returns null if there are none.
 *
 * @param index the file `-shm`. A program in exclusive locking mode has none, and one that came with an initial state may be outdated.
 * @throws UnreadableLog
 */
export function readCommitted(log: Buffer, index: Buffer = Buffer.alloc(0)): Committed | null {
  const valid = countValidFrames(log)
  const indexed = countIndexedFrames(log, index) ?? 0
  if (indexed > 0 && indexed >= valid.frames) return collectPages(log, indexed)
  if (valid.isAll) return collectPages(log, valid.frames)
  throw new UnreadableLog(
    'a write-ahead log of SQLite has commits with wrong checksums: use SQLite 3.50.2 or later, or no exclusive locking mode'
  )
}

/** The header of an SQLite database, or null for another file. */
function readHeader(path: string): Buffer | null {
  if (fs.lstatSync(path, { throwIfNoEntry: false })?.isFile() !== true) return null
  const header = Buffer.alloc(HEADER_BYTES)
  withFile(path, 'r', (fd) => fs.readSync(fd, header, 0, header.length, 0))
  return header.toString('latin1', 0, DATABASE_MARK.length) === DATABASE_MARK ? header : null
}

/** The journal mode of an SQLite database, or null for another file. */
export function journalModeOf(path: string): 'wal' | 'rollback' | null {
  const header = readHeader(path)
  if (header === null) return null
  return header[WRITE_VERSION_AT] === 2 ? 'wal' : 'rollback'
}

function shapeOf(database: string): DatabaseShape {
  const field = readHeader(database)?.readUInt16BE(PAGE_SIZE_AT) ?? 0
  const pageBytes = field === 1 ? 65_536 : field
  return { pageBytes, pageCount: pageBytes === 0 ? 0 : Math.ceil(fs.statSync(database).size / pageBytes) }
}

/**
 * Lists the databases below `root` that have a write-ahead log, and those that have a rollback journal that is not
 * empty. It opens no other files, since it may run for each request.
 */
export function findDatabases(root: string): { logged: string[]; journaled: string[] } {
  const files = findBelow(root, (entry) => entry.isFile() && /-(wal|journal)$/.test(entry.name))
  const having = (suffix: string) =>
    files.flatMap((path) => (path.endsWith(suffix) ? path.slice(0, -suffix.length) : []))
  return {
    logged: having('-wal').filter((database) => journalModeOf(database) === 'wal'),
    journaled: having('-journal').filter((database) => sizeOf(`${database}-journal`) && journalModeOf(database))
  }
}

/**
 * Does what SQLite does when its last connection closes. No process may have the database open.
 *
 * It must also precede each new process within a ledger. SQLite would recover the log by its checksums, and so drop
 * answered commits that lack them.
 */
export function checkpoint(database: string): void {
  applyLog(database, readLogOf(database))
  for (const suffix of ['-wal', '-shm']) fs.rmSync(database + suffix, { force: true })
}

function readLogOf(database: string): Committed | null {
  const hasIndex = fs.statSync(`${database}-shm`, { throwIfNoEntry: false }) !== undefined
  const index = hasIndex ? fs.readFileSync(`${database}-shm`) : undefined
  return readCommitted(fs.readFileSync(`${database}-wal`), index)
}

function applyLog(database: string, committed: Committed | null): void {
  if (committed !== null) {
    const { pageBytes, pageCount, pages } = committed
    withFile(database, 'r+', (fd) => {
      for (const [number, page] of pages) fs.writeSync(fd, page, 0, pageBytes, (number - 1) * pageBytes)
      fs.ftruncateSync(fd, pageCount * pageBytes)
    })
  }
}

const sizeOf = (path: string): number | undefined => fs.lstatSync(path, { throwIfNoEntry: false })?.size

/** The generation that `checkpointInPlace` has left, or null if the log or its index has changed since. */
export function readGeneration(database: string): number | null {
  if (sizeOf(`${database}-wal`) !== 0 || sizeOf(`${database}-shm`) !== INDEX_BYTES) return null
  return decodeGeneration(fs.readFileSync(`${database}-shm`), shapeOf(database))
}

export function locksOn(open: OpenFile[], realPath: string): string[] {
  return open.flatMap(({ path, locks }) => (path === realPath ? locks() : []))
}

/**
 * True if the locks show an open transaction, or the exclusive locking mode. A connection in either state does not
 * expect the database to change. sqlite.org/lockingv3.html and sqlite.org/walformat.html, section 2.3, list the locks.
 */
export function isLocked(open: OpenFile[], database: string): boolean {
  const real = fs.realpathSync(database)
  if (journalModeOf(real) !== 'wal') return locksOn(open, real).length > 0
  // In WAL mode, even an idle connection holds a shared lock on the database.
  if (locksOn(open, real).some((lock) => lock.startsWith('WRITE'))) return true
  return locksOn(open, `${real}-shm`).some((lock) => lock !== PRESENCE_LOCK)
}

/**
 * True if another SQLite process could checkpoint and truncate the log now. The processes that have the log open must
 * also keep their index in the shared file, which must not shrink under their mapping.
 */
export function canCheckpoint(open: OpenFile[], database: string): boolean {
  if (isLocked(open, database)) return false
  const real = fs.realpathSync(database)
  if (!open.some(({ path }) => path === `${real}-wal`)) return true
  return locksOn(open, `${real}-shm`).length > 0 && sizeOf(`${real}-shm`) === INDEX_BYTES
}

/**
 * Empties the log, and writes an index with this generation. Both files keep their inodes, since a server may have them
 * open.
 */
export function resetLog(database: string, generation: number): void {
  fs.writeFileSync(`${database}-wal`, '')
  withFile(`${database}-shm`, fs.constants.O_RDWR | fs.constants.O_CREAT, (fd) => {
    fs.writeFileSync(fd, encodeEmptyIndex(shapeOf(database), generation))
    fs.ftruncateSync(fd, INDEX_BYTES)
  })
}

/**
 * In WAL mode, SQLite does not use the file change counter to notice changes (sqlite.org/fileformat2.html). But a
 * connection still writes the value that it read last, plus one, so the bytes would depend on which connection of a pool wrote.
 */
function withResetCounter(header: Buffer): Buffer {
  const [counter, validFor] = CHANGE_COUNTER_AT.map((offset) => header.readUInt32BE(offset))
  if (counter !== validFor) return header
  const reset = Buffer.from(header)
  for (const offset of CHANGE_COUNTER_AT) reset.writeUInt32BE(WAL_CHANGE_COUNTER, offset)
  return reset
}

function resetChangeCounter(database: string): void {
  const header = readHeader(database)
  if (header === null) return
  const reset = withResetCounter(header)
  if (!reset.equals(header)) fs.writeFileSync(database, reset, { flag: 'r+' })
}

/**
 * True if the database already has these pages, as when each start of a server sets `user_version`. Writing them again
 * would give a large database a new agreed time (http/file-times.ts), but only on the nodes that have just started.
 */
function hasPages(database: string, { pageBytes, pageCount, pages }: Committed): boolean {
  if (sizeOf(database) !== pageCount * pageBytes) return false
  const stored = Buffer.alloc(pageBytes)
  return withFile(database, 'r', (fd) =>
    [...pages].every(
      ([number, page]) =>
        fs.readSync(fd, stored, 0, pageBytes, (number - 1) * pageBytes) === pageBytes &&
        stored.equals(number === 1 ? withResetCounter(page) : page)
    )
  )
}

/**
 * Does what `PRAGMA wal_checkpoint(TRUNCATE)` does. A server may have the database open, if it is paused and
 * `canCheckpoint` is true.
 */
export function checkpointInPlace(database: string, generation: number): void {
  const committed = sizeOf(`${database}-wal`) === undefined ? null : readLogOf(database)
  if (committed !== null && !hasPages(database, committed)) applyLog(database, committed)
  resetChangeCounter(database)
  resetLog(database, generation)
}
