/**
 * Finds what a cleanup has done to a closed LevelDB. LevelDB itself opens without an error if its log is missing. It
 * also accepts a manifest that lacks records, and then deletes the tables that those records listed.
 */

import { readdir, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { syncDir } from '../util/durable-file.ts'
import { isAbsence, makeDirs, statOrNull } from '../util/files.ts'
import { errorCodeOf } from '../util/thrown.ts'
import { LOST, logsAmong, logsWithSpares, numberOf, spareOf } from './file-names.ts'

/** A manifest has the format of LevelDB's doc/log_format.md. A record begins with a checksum, a length and a type. */
const BLOCK_BYTES = 32_768
const HEAD_BYTES = 7
const RECORD = { zeros: 0, full: 1, first: 2, last: 4 }
/** A record that names the oldest needed log begins with this tag, and a varint follows. */
const LOG_NUMBER_TAG = 2

/** Puts deleted logs back from their spares, and moves an incomplete manifest away, which forces a repair. */
export async function undoCleanup(dir: string, log: Pick<Logger, 'warn'>): Promise<void> {
  const current = /^MANIFEST-\d+/.exec((await readOrEmpty(join(dir, 'CURRENT'))).toString('latin1'))?.[0]
  const readManifest = async () => (current === undefined ? Buffer.alloc(0) : await readOrEmpty(join(dir, current)))
  const manifest = await readManifest()
  const names = await readdir(dir)
  // Another process has the database open, so opening it will fail.
  if (!manifest.equals(await readManifest())) return
  const { oldestLog, hasHole } = parseManifest(manifest)
  const logs = logsAmong(names).map(numberOf)
  // Older spares are stale, as after a release that does not know them.
  const oldest = oldestLog || (logs[0] ?? 0)
  for (const name of logsWithSpares(names)) {
    if (numberOf(name) < oldest || (names.includes(name) && !(await isRotated(join(dir, name))))) continue
    await rename(spareOf(join(dir, name)), join(dir, name))
    await syncDir(dir)
    logs.push(numberOf(name))
    log.warn(`${join(dir, name)} was deleted, and has been put back. It holds data: exclude hist/ from cleanups`)
  }
  const lacksLog = oldestLog > 0 && !logs.includes(oldestLog)
  if (current !== undefined && (hasHole || (lacksLog && logs.some((number) => number > oldestLog)))) {
    log.warn(`${join(dir, current)} does not match the files beside it, as after a truncation`)
    await makeDirs(join(dir, LOST))
    await rename(join(dir, current), join(dir, LOST, current))
  } else if (lacksLog) {
    log.warn(
      `The write-ahead log (*.log) in ${dir} was deleted, and the newest writes may be lost: see "Deleted files" in docs/recovery.md`
    )
  }
}

/** Log rotation leaves a new, empty file in the log's place. */
async function isRotated(path: string): Promise<boolean> {
  // The spare comes first, because the log of an open database may grow meanwhile.
  const spare = await statOrNull(spareOf(path))
  return spare !== null && spare.size > 0 && (await statOrNull(path))?.size === 0
}

/** LevelDB reports a missing or unreadable file itself. */
function readOrEmpty(path: string): Promise<Buffer> {
  return readFile(path).catch((error: unknown) => {
    if (isAbsence(error) || errorCodeOf(error) === 'EIO') return Buffer.alloc(0)
    throw error
  })
}

/** `oldestLog` is 0 if no record names one. Checksums are left to LevelDB. */
function parseManifest(bytes: Buffer): { oldestLog: number; hasHole: boolean } {
  let oldestLog = 0
  let fragments: Buffer[] = []
  for (let at = 0; at + HEAD_BYTES <= bytes.length;) {
    const type = bytes[at + HEAD_BYTES - 1]
    if (type === RECORD.zeros) return { oldestLog, hasHole: bytes.subarray(at + HEAD_BYTES).some((byte) => byte !== 0) }
    const end = at + HEAD_BYTES + bytes.readUInt16LE(at + 4)
    if (end > bytes.length) break
    if (type === RECORD.full || type === RECORD.first) fragments = []
    fragments.push(bytes.subarray(at + HEAD_BYTES, end))
    if (type === RECORD.full || type === RECORD.last) oldestLog = readLogNumber(Buffer.concat(fragments)) ?? oldestLog
    const leftInBlock = BLOCK_BYTES - (end % BLOCK_BYTES)
    at = leftInBlock < HEAD_BYTES ? end + leftInBlock : end
  }
  return { oldestLog, hasHole: false }
}

function readLogNumber(record: Buffer): number | undefined {
  if (record[0] !== LOG_NUMBER_TAG) return undefined
  const last = record.findIndex((byte, at) => at > 0 && byte < 128)
  return record.subarray(1, last + 1).reduceRight((number, byte) => number * 128 + (byte & 127), 0)
}
