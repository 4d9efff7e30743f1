/**
 * Writes a ledger's changes to the journal as a byte-level delta. A scan finds changes in blocks of 64 KiB, but a
 * ledger usually alters only a few bytes of each. Every changed block is therefore compared with its committed content,
 * and only the differing runs are recorded. Where the node has made the writes itself, it knows those runs already.
 */

import type { Part } from '../../../base/system/file-writes.ts'
import { findDifferingRanges } from '../../../base/util/differing-ranges.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { toStateError } from '../disk/errors.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import type { KnownChange } from '../scan/own-writes.ts'
import { type BlockReader, type Change, type FileChange, type Operation, operationsOf } from '../tree/changes.ts'
import { sameNode } from '../tree/tree.ts'
import type { SnapshotJournal } from './journal.ts'
import { weightOf } from './overlay.ts'
import { GROUPS_WEIGHT_MAX, type Group } from './recent-groups.ts'

type Parts = readonly Part[]
type Block = Extract<Operation, { kind: 'block' }>

/** Fills `bytes` with the committed content of a file at `position`, within one block. Returns false if it cannot. */
type OldReader = (path: string, position: number, bytes: Uint8Array) => boolean
/** Announces that `length` bytes of a file's committed content will be needed soon. */
type OldPrefetcher = (path: string, position: number, length: number) => void

/** Where the content of a group's changed files comes from. */
export interface Content {
  /** The prepared files, by path. */
  staged: ReadonlyMap<string, string>
  /** The bytes that the node itself has changed, by path. */
  parts?: ReadonlyMap<string, Parts>
  /** Reads all other files. */
  readBlock: BlockReader
}

/** Returns, by path, the node's own writes that make up a whole change. */
export function findOwnParts(changes: readonly Change[], known?: ReadonlyMap<string, KnownChange>): Map<string, Parts> {
  const found = new Map<string, Parts>()
  for (const change of changes) {
    const own = known?.get(change.path)
    if (change.kind === 'file' && own !== undefined && sameNode(own.base, change.base))
      found.set(change.path, own.parts)
  }
  return found
}

/**
 * Appends the changes to the journal, without the bytes that their files have already.
 *
 * @param complete ends the group
 * @returns the operations, unless they are too large for memory or name a prepared file
 */
export async function recordChanges(
  journal: SnapshotJournal,
  changes: readonly Change[],
  content: Content & { readOld: OldReader; prefetchOld: OldPrefetcher },
  complete: () => Promise<void>
): Promise<Pick<Group, 'operations' | 'weight'> | undefined> {
  const pacer = new Pacer()
  let operations: Operation[] | undefined = content.staged.size === 0 ? [] : undefined
  let weight = 0
  const record = async (next: Operation[]): Promise<void> => {
    await journal.append(...next)
    for (const operation of next) weight += weightOf(operation)
    if (weight > GROUPS_WEIGHT_MAX) operations = undefined
    operations?.push(...next)
    if (pacer.due(8)) await pacer.pause()
  }
  try {
    for (const change of changes) {
      const parts = content.parts?.get(change.path)
      if (change.kind === 'file' && parts !== undefined) {
        for (const each of operationsOfParts(change, parts, content.prefetchOld)) await record([each])
        continue
      }
      for await (const each of operationsOf(change, content.readBlock, content.staged.get(change.path))) {
        await record(
          each.kind === 'block' && change.kind === 'file' ? narrowBlock(change, each, content.readOld) : [each]
        )
      }
    }
    await complete()
  } catch (error) {
    journal.abort()
    throw toStateError(error, 'writing the state journal')
  }
  return operations && { operations, weight }
}

function* operationsOfParts(
  { path, node }: FileChange,
  parts: Parts,
  prefetchOld: OldPrefetcher
): Generator<Operation> {
  yield { kind: 'file', path, executable: node.executable, size: node.size, base: 'patch' }
  for (const { offset: start, bytes } of parts) {
    // The snapshot's copy of a page is seldom in memory, and the write-back would wait for the disk at each.
    prefetchOld(path, start, bytes.length)
    for (let at = start, end = Math.min(start + bytes.length, node.size); at < end;) {
      const offset = at % BLOCK_BYTES
      const data = bytes.subarray(at - start, Math.min(end, at - offset + BLOCK_BYTES) - start)
      yield { kind: 'block', index: (at - offset) / BLOCK_BYTES, offset, data }
      at += data.length
    }
  }
}

/** Returns copies of the runs in which a block differs from the committed file. What cannot be compared is kept whole. */
function narrowBlock({ path, base }: FileChange, { index, offset = 0, data }: Block, readOld: OldReader): Operation[] {
  const position = index * BLOCK_BYTES + offset
  const oldBytes = Math.min(data.length, (base?.size ?? 0) - position)
  const read = (into: Uint8Array) =>
    oldBytes > 0 && readOld(path, position, into.subarray(0, oldBytes)) ? oldBytes : 0
  return findDifferingRanges(data, read).map(({ start, end }) => ({
    kind: 'block',
    index,
    offset: offset + start,
    data: Buffer.from(data.subarray(start, end))
  }))
}
