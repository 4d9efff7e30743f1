/** Copies large state files cheaply, with reflinks where the file system has them, and without filling their holes. */

import fs from 'node:fs'
import { readAt, writeAt } from '../../../base/util/file-io.ts'
import { OPEN_CREATE, OPEN_READ } from './files.ts'

const { COPYFILE_EXCL, COPYFILE_FICLONE, COPYFILE_FICLONE_FORCE } = fs.constants

/** Files up to this size are copied faster without the thread pool. */
const SMALL_BYTES = 256 * 1024
/** The unit of `blocks` in stat data. */
const SECTOR_BYTES = 512
const PART_BYTES = 1024 * 1024
/** File systems allocate space in pages of this size. */
const ZERO_PAGE = Buffer.alloc(4096)

/**
 * Copies a file to a new path, as a reflink where possible. Holes are kept, because database files are often sparse.
 * The caller sets the permissions.
 */
export async function copyFile(
  source: string,
  copy: string,
  { size, blocks }: fs.Stats = fs.lstatSync(source)
): Promise<void> {
  if (size <= SMALL_BYTES) fs.copyFileSync(source, copy, COPYFILE_EXCL | COPYFILE_FICLONE)
  else if (blocks * SECTOR_BYTES >= size) await fs.promises.copyFile(source, copy, COPYFILE_EXCL | COPYFILE_FICLONE)
  else if (!(await cloneFile(source, copy))) await copySparse(source, copy)
}

/** Returns false if the file system has no reflinks. */
async function cloneFile(source: string, copy: string): Promise<boolean> {
  try {
    await fs.promises.copyFile(source, copy, COPYFILE_EXCL | COPYFILE_FICLONE_FORCE)
    return true
  } catch {
    return false
  }
}

async function copySparse(source: string, copy: string): Promise<void> {
  const from = fs.openSync(source, OPEN_READ)
  try {
    const to = fs.openSync(copy, OPEN_CREATE, 0o600)
    try {
      const part = Buffer.allocUnsafe(PART_BYTES)
      let at = 0
      for (;;) {
        const bytesRead = await readAt(from, part, at)
        if (bytesRead === 0) break
        for (const [start, end] of usedRanges(part.subarray(0, bytesRead))) {
          await writeAt(to, part.subarray(start, end), at + start)
        }
        at += bytesRead
      }
      fs.ftruncateSync(to, at)
    } finally {
      fs.closeSync(to)
    }
  } finally {
    fs.closeSync(from)
  }
}

/** Yields the runs of pages that are not all zeros. */
function* usedRanges(bytes: Buffer): Generator<[number, number]> {
  let start = -1
  for (let at = 0; at < bytes.length; at += ZERO_PAGE.length) {
    const page = bytes.subarray(at, at + ZERO_PAGE.length)
    const isUsed = page.compare(ZERO_PAGE, 0, page.length) !== 0
    if (isUsed && start < 0) start = at
    if (!isUsed && start >= 0) {
      yield [start, at]
      start = -1
    }
  }
  if (start >= 0) yield [start, bytes.length]
}
