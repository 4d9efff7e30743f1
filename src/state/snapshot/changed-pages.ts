/** A database changes a page here and there. Writing only those spares the journal and the disk most of each block. */
import fs from 'node:fs'
import { isNotAFile, isUnreadable } from '../disk/errors.js'
import { readAtSync } from '../disk/file-io.js'
import { OPEN_READ } from '../disk/files.js'
import { BLOCK_BYTES } from '../disk/limits.js'
import { Pacer } from '../disk/pacer.js'
import { isSameStat, type KnownChange } from '../scan/own-writes.js'
import { type BlockReader, type Change, type FileChange, type Operation, operationsOf } from '../tree/changes.js'
import { sameNode } from '../tree/tree.js'
import { changedSinceScan } from './large-files.js'

const PAGE_BYTES = 4096
/** A smaller file costs little either way. */
const FILE_BYTES_MIN = 16 * BLOCK_BYTES
const OLD_BLOCK = Buffer.allocUnsafeSlow(BLOCK_BYTES)

/** Returns the operations of a change whose ranges are known, which need no whole block. Otherwise it returns undefined. */
export function findKnownPages(
  change: Change,
  known: KnownChange | undefined,
  sourceDir: string
): AsyncGenerator<Operation> | undefined {
  if (change.kind !== 'file' || known === undefined || !sameNode(known.base, change.base)) return undefined
  return readRanges(change, known, sourceDir)
}

/** An operation's data are only good until the next operation. */
async function* readRanges({ path, node }: FileChange, { file }: KnownChange, dir: string): AsyncGenerator<Operation> {
  const pacer = new Pacer()
  const block = Buffer.allocUnsafe(BLOCK_BYTES)
  const fd = unlessDamaged(() => fs.openSync(`${dir}/${path}`, OPEN_READ))
  if (fd === undefined) throw changedSinceScan(path)
  try {
    yield { kind: 'file', path, executable: node.executable, size: node.size, base: 'patch' }
    for (const range of file.ranges) {
      for (let at = range.start, end = Math.min(range.end, node.size); at < end; ) {
        const offset = at % BLOCK_BYTES
        const data = block.subarray(0, Math.min(end - at, BLOCK_BYTES - offset))
        if (readAtSync(fd, data, at) < data.length) throw changedSinceScan(path)
        yield { kind: 'block', index: (at - offset) / BLOCK_BYTES, offset, data }
        at += data.length
        if (pacer.due(4)) await pacer.pause()
      }
    }
    if (!isSameStat(file.after, fs.fstatSync(fd, { bigint: true }))) throw changedSinceScan(path)
  } finally {
    fs.closeSync(fd)
  }
}

/** Gives the operations of a change, for the journal. */
export type Describe = (change: Change) => AsyncIterable<Operation>

/** @param staged the prepared files, by path */
export function describeChanges(dir: string, staged: ReadonlyMap<string, string>, readBlock: BlockReader): Describe {
  return (change) => narrowToPages(operationsOf(change, readBlock, staged.get(change.path)), dir)
}

/** Passes on the operations of one change, without the pages that the file in `dir` has already. */
async function* narrowToPages(operations: AsyncIterable<Operation>, dir: string): AsyncGenerator<Operation> {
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
