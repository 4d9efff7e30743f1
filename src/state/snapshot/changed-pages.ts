/** A database changes a page here and there. Writing only those spares the journal and the disk most of each block. */
import fs from 'node:fs'
import { isNotAFile, isUnreadable } from '../disk/errors.js'
import { readAtSync } from '../disk/file-io.js'
import { OPEN_READ } from '../disk/files.js'
import { BLOCK_BYTES } from '../disk/limits.js'
import { Pacer } from '../disk/pacer.js'
import type { Operation } from '../tree/changes.js'

const PAGE_BYTES = 4096
/** A smaller file costs little either way. */
const FILE_BYTES_MIN = 16 * BLOCK_BYTES
const OLD_BLOCK = Buffer.allocUnsafeSlow(BLOCK_BYTES)

/** Passes on the operations of one change, without the pages that the file in `dir` has already. */
export async function* narrowToPages(operations: AsyncIterable<Operation>, dir: string): AsyncGenerator<Operation> {
  const pacer = new Pacer()
  let fd: number | undefined
  try {
    for await (const operation of operations) {
      if (operation.kind === 'file' && operation.base === 'patch' && operation.size >= FILE_BYTES_MIN) {
        fd = unlessDamaged(() => fs.openSync(`${dir}/${operation.path}`, OPEN_READ))
      }
      if (operation.kind !== 'block' || fd === undefined) yield operation
      else yield* findChangedPages(fd, operation.index, operation.data)
      if (pacer.due(16)) await pacer.pause()
    }
  } finally {
    if (fd !== undefined) fs.closeSync(fd)
  }
}

function findChangedPages(fd: number, index: number, data: Uint8Array): Operation[] {
  const old = OLD_BLOCK.subarray(0, unlessDamaged(() => readAtSync(fd, OLD_BLOCK, index * BLOCK_BYTES)) ?? 0)
  const differsAt = (start: number): boolean => {
    const end = Math.min(start + PAGE_BYTES, data.length)
    return end > old.length || old.compare(data, start, end, start, end) !== 0
  }
  const runs: Operation[] = []
  for (let at = 0; at < data.length; at += PAGE_BYTES) {
    const offset = at
    while (at < data.length && differsAt(at)) at += PAGE_BYTES
    if (at > offset) runs.push({ kind: 'block', index, offset, data: data.subarray(offset, at) })
  }
  return runs
}

/** What cannot be compared is written whole. */
function unlessDamaged<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (isUnreadable(error) || isNotAFile(error)) return undefined
    throw error
  }
}
