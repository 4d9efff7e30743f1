import { link, mkdir, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDir } from '../../base/durable-file.js'
import { errorCodeOf } from '../../base/thrown.js'
import { checksumOf, copyToLost, LOST } from './sstable-repair.js'

const BLOCK_BYTES = 32_768
/** A record begins with a checksum of 4 bytes, a length of 2, and a type. The checksum covers the type and the data. */
const HEAD_BYTES = 7

/**
 * Keeps each damaged log of a LevelDB directory in its folder `lost`. When LevelDB opens, it skips what it cannot read
 * of a log, and then deletes the file without an error.
 */
export async function keepDamagedLogs(path: string): Promise<void> {
  for (const name of await readdir(path)) {
    if (!/^\d+\.log$/.test(name) || (await isWhole(join(path, name)))) continue
    await mkdir(join(path, LOST), { recursive: true })
    // A link needs no room, and a full disk is the usual cause of a torn log.
    await link(join(path, name), join(path, LOST, name)).catch(async (error: unknown) => {
      if (errorCodeOf(error) !== 'EEXIST') await copyToLost(path, name)
    })
    await syncDir(join(path, LOST))
  }
}

/** The file has the format of LevelDB's doc/log_format.md. */
async function isWhole(file: string): Promise<boolean> {
  let log: Buffer
  try {
    log = await readFile(file)
  } catch (error) {
    // Another process that has the database open may have just deleted the log.
    if (errorCodeOf(error) === 'ENOENT') return true
    if (errorCodeOf(error) === 'EIO') return false
    throw error
  }
  for (let at = 0; at < log.length; at += BLOCK_BYTES) {
    if (!isBlockWhole(log.subarray(at, at + BLOCK_BYTES))) return false
  }
  return true
}

function isBlockWhole(block: Buffer): boolean {
  let at = 0
  while (at + HEAD_BYTES <= block.length) {
    const end = at + HEAD_BYTES + block.readUInt16LE(at + 4)
    if (end > block.length || checksumOf(block.subarray(at + HEAD_BYTES - 1, end)) !== block.readUInt32LE(at)) break
    at = end
  }
  return block.subarray(at).every((byte) => byte === 0)
}
