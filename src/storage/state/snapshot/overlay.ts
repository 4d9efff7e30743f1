/**
 * Merges the writes of several ledgers in memory, like a write-back cache. The snapshot reads through an overlay while
 * its files lag behind the commits, and replicas use one to catch up. A byte that many ledgers changed is then written
 * only once.
 */

import { BLOCK_BYTES } from '../disk/limits.ts'
import type { Change, Operation } from '../tree/changes.ts'

/** What an operation costs beside its data, in memory and as a system call. */
const OPERATION_BYTES = 512

export function weightOf(operation: Operation): number {
  return OPERATION_BYTES + (operation.kind === 'block' ? operation.data.length : 0)
}

/** Bytes that begin `offset` bytes into their block. */
interface Run {
  offset: number
  data: Uint8Array
}

interface OverlaidFile {
  /** This many leading bytes of the underlying file are still valid. The rest is zeros, apart from the runs. */
  keptBytes: number
  size: number
  /** By the block's index. The runs of a block do not overlap. */
  blocks: Map<number, Run[]>
}

/** The content that operations would give to the files of a directory. It holds each byte once, however often it was written. */
export class Overlay {
  /** The sum of `weightOf` over all operations that were added. */
  weight = 0
  readonly #files = new Map<string, OverlaidFile>()

  /** The operations' data are kept, and must not change. Prepared files are not supported. */
  add(operations: readonly Operation[]): void {
    let file: OverlaidFile | undefined
    for (const operation of operations) {
      this.weight += weightOf(operation)
      if (operation.kind === 'file') file = this.#resize(operation.path, operation.size, operation.base === 'fresh')
      else if (operation.kind === 'block' && file !== undefined) {
        const { index, offset = 0, data } = operation
        const runs = cutOut(file.blocks.get(index) ?? [], offset, offset + data.length)
        runs.push({ offset, data })
        file.blocks.set(index, runs)
      }
    }
  }

  /**
   * Fills `bytes`, which lie within one block of the file.
   *
   * @param readBelow fills its argument from the same position of the file below, or returns false
   */
  read(path: string, position: number, bytes: Uint8Array, readBelow: (part: Uint8Array) => boolean): boolean {
    const file = this.#files.get(path)
    if (file === undefined) return readBelow(bytes)
    const keptBytes = Math.max(0, Math.min(bytes.length, file.keptBytes - position))
    if (keptBytes > 0 && !readBelow(bytes.subarray(0, keptBytes))) return false
    bytes.fill(0, keptBytes)
    const start = position % BLOCK_BYTES
    for (const { offset, data } of file.blocks.get((position - start) / BLOCK_BYTES) ?? []) {
      const from = Math.max(start, offset)
      const to = Math.min(start + bytes.length, offset + data.length)
      if (from < to) bytes.set(data.subarray(from - offset, to - offset), from - start)
    }
    return true
  }

  /** @param changes lead from the tree before the first operation to the tree after the last */
  *operations(changes: readonly Change[]): Generator<Operation> {
    for (const change of changes) {
      if (change.kind !== 'file') {
        yield change
        continue
      }
      const { path, node, base } = change
      const file = this.#files.get(path)
      if (file === undefined) throw new Error(`no operation has changed ${JSON.stringify(path)}`)
      const head = { kind: 'file', path, executable: node.executable } as const
      if (base !== undefined && file.keptBytes < Math.min(base.size, node.size))
        yield { ...head, size: file.keptBytes, base: 'patch' }
      yield { ...head, size: node.size, base: base === undefined ? 'fresh' : 'patch' }
      for (const [index, runs] of file.blocks) {
        for (const { offset, data } of runs) yield { kind: 'block', index, offset, data }
      }
    }
  }

  #resize(path: string, size: number, isFresh: boolean): OverlaidFile {
    const file = (isFresh ? undefined : this.#files.get(path)) ?? { keptBytes: size, size, blocks: new Map() }
    this.#files.set(path, file)
    file.keptBytes = isFresh ? 0 : Math.min(file.keptBytes, size)
    if (size < file.size) {
      for (const [index, runs] of file.blocks) {
        const end = size - index * BLOCK_BYTES
        if (end < BLOCK_BYTES) file.blocks.set(index, cutOut(runs, end, BLOCK_BYTES))
      }
    }
    file.size = size
    return file
  }
}

/** Returns what remains of the runs outside this range of their block. */
function cutOut(runs: readonly Run[], start: number, end: number): Run[] {
  const rest: Run[] = []
  for (const run of runs) {
    const { offset, data } = run
    if (offset >= end || offset + data.length <= start) rest.push(run)
    else {
      if (offset < start) rest.push({ offset, data: data.subarray(0, start - offset) })
      if (offset + data.length > end) rest.push({ offset: end, data: data.subarray(end - offset) })
    }
  }
  return rest
}
