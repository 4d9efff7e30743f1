/**
 * A large database collects a ledger's changes in SQLite's write-ahead log. The node then writes those pages into the
 * file, and has to read nothing else. protocols/key-value.md has the steps.
 */
import { fs } from './builtins.js'

/** A smaller file is read whole in less time than a log takes. */
const FILE_BYTES_MIN = 1024 * 1024
/** A larger log would exceed the limits of the frame `write`. */
const LOG_BYTES_MAX = 60 * 1024 * 1024
const PAGES_MAX = 65_000
const LOG_HEAD_BYTES = 32
const FRAME_HEAD_BYTES = 24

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
 * SQLite uses a log that it finds, whatever the header says, so the file at rest needs no WAL mode.
 *
 * @returns the file's header, or null if the database does without a log
 */
export function beginLog(file: string): Buffer | null {
  if ((fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0) < FILE_BYTES_MIN) return null
  const header = readHeader(file)
  if (isInWalMode(header) || fs.existsSync(`${file}-wal`) || fs.existsSync(`${file}-journal`)) return null
  fs.writeFileSync(`${file}-wal`, Buffer.alloc(LOG_HEAD_BYTES))
  return header
}

/** Returns the last committed version of each page, or null if there are too many. */
export function readLog(file: string): Pages | null {
  if (fs.statSync(`${file}-wal`).size > LOG_BYTES_MAX) return null
  const log = fs.readFileSync(`${file}-wal`)
  const pageBytes = log.length > LOG_HEAD_BYTES ? log.readUInt32BE(8) : 0
  const step = FRAME_HEAD_BYTES + pageBytes
  let [end, pageCount] = [0, 0]
  // Frames with another salt are older than the log. Those after the last commit were rolled back.
  for (
    let at = LOG_HEAD_BYTES;
    at + step <= log.length && log.compare(log, 16, 24, at + 8, at + 16) === 0;
    at += step
  ) {
    if (log.readUInt32BE(at + 4) > 0) [end, pageCount] = [at + step, log.readUInt32BE(at + 4)]
  }
  const pages = new Map<number, Buffer>()
  for (let at = LOG_HEAD_BYTES; at < end; at += step) {
    const number = log.readUInt32BE(at)
    if (number <= pageCount) pages.set((number - 1) * pageBytes, log.subarray(at + FRAME_HEAD_BYTES, at + step))
  }
  return pages.size > PAGES_MAX ? null : { size: pageCount * pageBytes, parts: [...pages] }
}

export function removeLog(file: string): void {
  for (const suffix of ['-wal', '-shm']) fs.rmSync(file + suffix, { force: true })
}

/** The bytes of a frame `write`. */
export function encodeWrites(name: string, { size, parts }: Pages): Buffer {
  const encoded = parts.flatMap(([offset, bytes]) => {
    const head = Buffer.allocUnsafe(12)
    head.writeBigUInt64BE(BigInt(offset))
    head.writeUInt32BE(bytes.length, 8)
    return [head, bytes]
  })
  return Buffer.concat([Buffer.from(`${size} ${name}\n`), ...encoded])
}
