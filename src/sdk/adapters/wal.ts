/**
 * Moves SQLite's write-ahead logs into their databases. A log holds random salts, so it differs on each node, and the pages
 * in it do not. The format is that of sqlite.org/fileformat2.html, section 4.
 */
import * as fs from 'node:fs'
import type { Entries } from './files.js'

const HEAD_BYTES = 32
const FRAME_HEAD_BYTES = 24
/** The lowest bit says that the checksums take words as big-endian. */
const MAGIC = 0x377f0682
const DATABASE_MARK = 'SQLite format 3\0'
/** This byte of a database is 2 in WAL mode. */
const WRITE_VERSION_AT = 18

export interface Committed {
  pageBytes: number
  /** The size of the database after the last commit. */
  pageCount: number
  /** The newest content of each page, by its number from 1. */
  pages: Map<number, Buffer>
}

type Sum = [number, number]

function addUp([first, second]: Sum, bytes: Buffer, isBigEndian: boolean): Sum {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = 0; at < bytes.length; at += 8) {
    first = (first + words.getUint32(at, !isBigEndian) + second) >>> 0
    second = (second + words.getUint32(at + 4, !isBigEndian) + first) >>> 0
  }
  return [first, second]
}

/** Reads the committed transactions of a log, as SQLite does after a crash. Returns null if there are none. */
export function readCommitted(log: Buffer): Committed | null {
  if (log.length < HEAD_BYTES || log.readUInt32BE(0) >>> 1 !== MAGIC >>> 1) return null
  const [isBigEndian, pageBytes] = [log.readUInt32BE(0) % 2 === 1, log.readUInt32BE(8)]
  if (pageBytes < 512 || pageBytes > 65_536 || (pageBytes & (pageBytes - 1)) !== 0) return null
  let sum = addUp([0, 0], log.subarray(0, 24), isBigEndian)
  const isSumAt = (at: number) => sum[0] === log.readUInt32BE(at) && sum[1] === log.readUInt32BE(at + 4)
  if (!isSumAt(24)) return null
  const pages = new Map<number, Buffer>()
  const open: [number, Buffer][] = []
  let pageCount = 0
  for (let at = HEAD_BYTES; at + FRAME_HEAD_BYTES + pageBytes <= log.length; at += FRAME_HEAD_BYTES + pageBytes) {
    const page = log.subarray(at + FRAME_HEAD_BYTES, at + FRAME_HEAD_BYTES + pageBytes)
    const [number, countAtCommit] = [log.readUInt32BE(at), log.readUInt32BE(at + 4)]
    sum = addUp(addUp(sum, log.subarray(at, at + 8), isBigEndian), page, isBigEndian)
    // Frames with other salts are left from an earlier use of the file.
    if (number === 0 || !log.subarray(at + 8, at + 16).equals(log.subarray(16, 24)) || !isSumAt(at + 16)) break
    open.push([number, page])
    if (countAtCommit === 0) continue
    pageCount = countAtCommit
    for (const entry of open.splice(0)) pages.set(...entry)
  }
  for (const number of pages.keys()) if (number > pageCount) pages.delete(number)
  return pageCount === 0 ? null : { pageBytes, pageCount, pages }
}

/** The journal mode of an SQLite database, or null for another file. */
export function journalModeOf(path: string): 'wal' | 'rollback' | null {
  if (fs.lstatSync(path, { throwIfNoEntry: false })?.isFile() !== true) return null
  const head = Buffer.alloc(WRITE_VERSION_AT + 1)
  const fd = fs.openSync(path, 'r')
  try {
    fs.readSync(fd, head, 0, head.length, 0)
  } finally {
    fs.closeSync(fd)
  }
  if (head.toString('latin1', 0, DATABASE_MARK.length) !== DATABASE_MARK) return null
  return head[WRITE_VERSION_AT] === 2 ? 'wal' : 'rollback'
}

/** Lists the databases below `root` that have a log beside them. */
export function findLogged(root: string, entries: Entries): string[] {
  return [...entries]
    .flatMap(([path, stats]) => (path.endsWith('-wal') && stats.isFile() ? `${root}/${path.slice(0, -4)}` : []))
    .filter((database) => journalModeOf(database) === 'wal')
}

/** Does what SQLite does when its last connection closes. No process may have the database open. */
export function checkpoint(database: string): void {
  const committed = readCommitted(fs.readFileSync(`${database}-wal`))
  if (committed !== null) {
    const { pageBytes, pageCount, pages } = committed
    const fd = fs.openSync(database, 'r+')
    try {
      for (const [number, page] of pages) fs.writeSync(fd, page, 0, pageBytes, (number - 1) * pageBytes)
      fs.ftruncateSync(fd, pageCount * pageBytes)
    } finally {
      fs.closeSync(fd)
    }
  }
  for (const suffix of ['-wal', '-shm']) fs.rmSync(database + suffix, { force: true })
}
