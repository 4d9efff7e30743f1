/** Reads a server's data before and after a stop, to tell whether the stop has saved anything. */
import { createHash } from 'node:crypto'
import { lstatSync } from 'node:fs'
import type { FileChanges } from '../changes.ts'
import { hashFile } from '../file-blocks.ts'

/** Of all files together. */
export const READ_BYTES_MAX = 64 * 1024 * 1024

export interface DataFile {
  path: string
  size: number
  changedNs: bigint
}

/** Lists the files other than logs that were written since then, in an order that all nodes share: smallest first. */
export function listData(changes: FileChanges, sinceNs: bigint): DataFile[] {
  const files: DataFile[] = []
  for (const path of changes.listSince(sinceNs).sort()) {
    const stats = lstatSync(`${changes.root}/${path}`, { bigint: true, throwIfNoEntry: false })
    if (stats?.isFile() && !changes.isLog(path))
      files.push({ path, size: Number(stats.size), changedNs: stats.ctimeNs })
  }
  return files.sort((one, other) => one.size - other.size)
}

/** Stays the same if a file is written again with the same bytes. Beyond the limit, any write changes it. */
export function hashData(changes: FileChanges): string {
  const hash = createHash('sha256')
  let leftBytes = READ_BYTES_MAX
  for (const { path, size, changedNs } of listData(changes, 0n)) {
    leftBytes -= size
    const content = leftBytes < 0 ? null : hashFile(`${changes.root}/${path}`)
    hash.update(`${path}\0${content ?? changedNs}\0`)
  }
  return hash.digest('hex')
}
