/** Reads a byte range of a snapshot file. The file may be changing, so the caller verifies the bytes by their hash. */

import fs from 'node:fs'
import { readAt } from '../../../base/util/file-io.ts'
import { isNotAFile } from '../disk/errors.ts'
import { OPEN_READ } from '../disk/files.ts'

/** Reads up to this size are faster without the thread pool. */
const SMALL_BYTES = 16 * 1024

/** Returns fewer bytes at the end of the file, and undefined if the file is missing. */
export async function readPart(file: string, start: number, length: number): Promise<Uint8Array | undefined> {
  let fd = -1
  try {
    fd = fs.openSync(file, OPEN_READ)
    const bytes = Buffer.allocUnsafeSlow(length)
    return bytes.subarray(0, await readAt(fd, bytes, start, SMALL_BYTES))
  } catch (error) {
    if (isNotAFile(error)) return undefined
    throw error
  } finally {
    if (fd >= 0) fs.closeSync(fd)
  }
}
