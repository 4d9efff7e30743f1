/**
 * Checks LevelDB's write-ahead logs before the database is opened, and preserves those that are not whole. It also
 * tells a torn last write, which is normal after a power cut, from damage that points to a faulty disk.
 */

import { link, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { LOST } from '../../../base/leveldb/file-names.ts'
import { syncDir } from '../../../base/util/durable-file.ts'
import { makeDirs } from '../../../base/util/files.ts'
import { errorCodeOf } from '../../../base/util/thrown.ts'
import { checksumOf, copyToLost } from './sstable-repair.ts'

const BLOCK_BYTES = 32_768
/** A record begins with a checksum of 4 bytes, a length of 2, and a type. The checksum covers the type and the data. */
const HEAD_BYTES = 7
const LOG_NAME = /^\d+\.log$/

/** A log is `cut-short` if the file ends within a record, and all records before that one are whole. */
type LogState = 'whole' | 'cut-short' | 'damaged'

/**
 * Keeps each damaged log of a LevelDB directory in its folder `lost`. When LevelDB opens, it skips what it cannot read
 * of a log, and then deletes the file without an error.
 */
export async function keepDamagedLogs(path: string): Promise<void> {
  for (const name of await readdir(path)) {
    if (!LOG_NAME.test(name) || (await examineLog(join(path, name))) === 'whole') continue
    await makeDirs(join(path, LOST))
    // A link needs no room, and a full disk is the usual cause of a torn log.
    await link(join(path, name), join(path, LOST, name)).catch(async (error: unknown) => {
      if (errorCodeOf(error) !== 'EEXIST') await copyToLost(path, name)
    })
    await syncDir(join(path, LOST))
  }
}

/** True if the folder has nothing but logs whose last write was interrupted, which is no fault of the disk. */
export async function holdsOnlyCutLogs(folder: string): Promise<boolean> {
  for (const name of await readdir(folder)) {
    if (!LOG_NAME.test(name) || (await examineLog(join(folder, name))) !== 'cut-short') return false
  }
  return true
}

/** The file has the format of LevelDB's doc/log_format.md. */
async function examineLog(file: string): Promise<LogState> {
  let log: Buffer
  try {
    log = await readFile(file)
  } catch (error) {
    // Another process that has the database open may have just deleted the log.
    if (errorCodeOf(error) === 'ENOENT') return 'whole'
    if (errorCodeOf(error) === 'EIO') return 'damaged'
    throw error
  }
  for (let at = 0; at < log.length; at += BLOCK_BYTES) {
    const state = examineBlock(log.subarray(at, at + BLOCK_BYTES))
    if (state !== 'whole') return state
  }
  return 'whole'
}

function examineBlock(block: Buffer): LogState {
  let at = 0
  const lengthAt = () => block.readUInt16LE(at + 4)
  while (at + HEAD_BYTES <= block.length && isRecord(block, at, lengthAt())) at += HEAD_BYTES + lengthAt()
  if (block.subarray(at).every((byte) => byte === 0)) return 'whole'
  // No record crosses the end of a block, so only a last, incomplete block can end within one.
  if (block.length === BLOCK_BYTES) return 'damaged'
  if (at + HEAD_BYTES > block.length) return 'cut-short'
  const end = at + HEAD_BYTES + lengthAt()
  if (end <= block.length || end > BLOCK_BYTES) return 'damaged'
  // A flipped bit in its length also makes a record reach beyond the file.
  for (let bit = 0; bit < 16; bit++) if (isRecord(block, at, lengthAt() ^ (1 << bit))) return 'damaged'
  return 'cut-short'
}

function isRecord(block: Buffer, at: number, length: number): boolean {
  const end = at + HEAD_BYTES + length
  return end <= block.length && checksumOf(block.subarray(at + HEAD_BYTES - 1, end)) === block.readUInt32LE(at)
}
