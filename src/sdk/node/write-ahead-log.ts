/**
 * Keeps the cost of a ledger independent of the database's size. If SQLite wrote into a large file itself, the node
 * would have to read all of it to find what changed. Instead, the changes collect in SQLite's write-ahead log. The
 * library reads the changed pages from there, discards the log, and sends them to the node in a `write` frame.
 * protocols/key-value.md has the steps.
 */
import { fs } from './builtins.ts'
import { collectPages, countIndexedFrames, INDEX_HEAD_BYTES, LOG_HEAD_BYTES, slotOf } from './committed-pages.ts'
import { clearUnusedInPages } from './unused-bytes.ts'

/** A smaller file is read whole in less time than a log takes. */
const FILE_BYTES_MIN = 1024 * 1024
/** A larger log would exceed the limits of the frame `write`. */
const LOG_BYTES_MAX = 60 * 1024 * 1024
const PAGES_MAX = 65_000
const UNPROVEN = 'the write-ahead log of ledger.db does not hold what SQLite has committed: leave its files alone'

/** Bytes for a place in the file. */
export type Part = [offset: number, bytes: Buffer]

export interface Pages {
  size: number
  parts: Part[]
}

/** Returns the first 100 bytes of a database, with zeros for those that it lacks. */
export function readHeader(file: string): Buffer {
  const header = Buffer.alloc(100)
  const fd = fs.openSync(file, 'r')
  fs.readSync(fd, header, 0, header.length, 0)
  fs.closeSync(fd)
  return header
}

export const isInWalMode = (header: Buffer): boolean => header[18] === 2

/**
 * SQLite uses a log that it finds, whatever the header says, so the file at rest needs no WAL mode. Returns false if the
 * database does without a log.
 */
export function beginLog(file: string, header: Buffer): boolean {
  if (fs.statSync(file).size < FILE_BYTES_MIN) return false
  if (isInWalMode(header) || fs.existsSync(`${file}-wal`) || fs.existsSync(`${file}-journal`)) return false
  fs.writeFileSync(`${file}-wal`, Buffer.alloc(LOG_HEAD_BYTES))
  return true
}

/**
 * Returns the last committed version of each page, or null if there are too many.
 *
 * @param bytes the size of the database, as SQLite reports it after the commit
 * @param header the file's header before the execution
 */
export function readLog(file: string, bytes: number, header: Buffer): Pages | null {
  if (fs.statSync(`${file}-wal`).size > LOG_BYTES_MAX) return null
  const log = fs.readFileSync(`${file}-wal`)
  const frames = countIndexedFrames(log, fs.readFileSync(`${file}-shm`))
  if (frames === null) throw new Error(UNPROVEN)
  const committed = collectPages(log, frames)
  if (committed === null) return { size: bytes, parts: [] }
  const { pageBytes, pageCount, pages } = committed
  if (pageCount * pageBytes !== bytes) throw new Error(UNPROVEN)
  if (pages.size > PAGES_MAX) return null
  clearUnusedInPages(pages, header)
  return { size: bytes, parts: Array.from(pages, ([number, page]) => [(number - 1) * pageBytes, page]) }
}

/** Returns the numbers of the pages in the log's first frames. It reads only the index, because the log may be huge. */
export function listLoggedPages(file: string, frames: number): Set<number> {
  const index = fs.readFileSync(`${file}-shm`)
  return new Set(Array.from({ length: frames }, (_, frame) => index.readUInt32LE(slotOf(frame))))
}

/** Without the headers of the log and its index, SQLite finds no frames, and so writes none into the file. */
export function discardLog(file: string): void {
  fs.writeFileSync(`${file}-wal`, Buffer.alloc(LOG_HEAD_BYTES), { flag: 'r+' })
  fs.writeFileSync(`${file}-shm`, Buffer.alloc(2 * INDEX_HEAD_BYTES), { flag: 'r+' })
}

export function removeLog(file: string): void {
  for (const suffix of ['-wal', '-shm']) fs.rmSync(file + suffix, { force: true })
}
