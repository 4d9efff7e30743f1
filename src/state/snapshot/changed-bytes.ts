/**
 * Writes a ledger's changes to the journal as a byte-level delta. A scan finds changes in blocks of 64 KiB, but a
 * ledger usually alters only a few bytes of each. Every changed block is therefore compared with its committed content,
 * and only the differing runs are recorded.
 */

import type { Part } from '../../system/file-writes.js'
import { toStateError } from '../disk/errors.js'
import { BLOCK_BYTES } from '../disk/limits.js'
import { Pacer } from '../disk/pacer.js'
import { prefetching } from '../disk/prefetch.js'
import type { KnownChange } from '../scan/own-writes.js'
import { type BlockReader, type Change, type FileChange, type Operation, operationsOf } from '../tree/changes.js'
import { sameNode } from '../tree/tree.js'
import type { SnapshotJournal } from './journal.js'
import { weightOf } from './overlay.js'
import { GROUPS_WEIGHT_MAX, type Group } from './recent-groups.js'

/** Fewer equal bytes than this between two changes cost less than another write. */
const GAP_BYTES = 256
const WORD_BYTES = 4
const OLD_BLOCK = Buffer.allocUnsafeSlow(BLOCK_BYTES)
const OLD_WORDS = new Int32Array(OLD_BLOCK.buffer)
/** The new bytes are copied here, because words can be compared quickly only at aligned addresses. */
const NEW_BLOCK = Buffer.allocUnsafeSlow(BLOCK_BYTES)
const NEW_WORDS = new Int32Array(NEW_BLOCK.buffer)

type Parts = readonly Part[]
type Block = Extract<Operation, { kind: 'block' }>

/** Fills `bytes` with the committed content of a file at `position`, within one block. Returns false if it cannot. */
type OldReader = (path: string, position: number, bytes: Uint8Array) => boolean
/** Announces that `length` bytes of a file's committed content will be read soon. */
type OldPrefetcher = (path: string, position: number, length: number) => void

/** Where the content of a group's changed files comes from. */
export interface Content {
  /** The prepared files, by path. */
  staged: ReadonlyMap<string, string>
  /** What the node itself has written, by path. */
  parts?: ReadonlyMap<string, Parts>
  /** Reads all other files. */
  readBlock: BlockReader
}

/** Returns, by path, the node's own writes that make up a whole change. Each byte is in at most one of a file's parts. */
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
  try {
    for (const change of changes) {
      const parts = content.parts?.get(change.path)
      const whole =
        change.kind === 'file' && parts !== undefined
          ? operationsOfParts(change, parts, content.prefetchOld)
          : operationsOf(change, content.readBlock, content.staged.get(change.path))
      for await (const each of whole) {
        const narrowed =
          each.kind === 'block' && change.kind === 'file' ? narrowBlock(change, each, content.readOld) : [each]
        await journal.append(...narrowed)
        for (const operation of narrowed) {
          weight += weightOf(operation)
          if (weight > GROUPS_WEIGHT_MAX) operations = undefined
          operations?.push(operation.kind === 'block' ? { ...operation, data: Buffer.from(operation.data) } : operation)
        }
        if (pacer.due(8)) await pacer.pause()
      }
    }
    await complete()
  } catch (error) {
    journal.abort()
    throw toStateError(error, 'writing the journal of the state')
  }
  return operations && { operations, weight }
}

function* operationsOfParts(
  { path, node }: FileChange,
  parts: Parts,
  prefetchOld: OldPrefetcher
): Generator<Operation> {
  yield { kind: 'file', path, executable: node.executable, size: node.size, base: 'patch' }
  // Each part is compared with the snapshot's copy of it, which in a large database is seldom in memory.
  const prefetch = ({ offset, bytes }: Part) => prefetchOld(path, offset, bytes.length)
  for (const { offset: start, bytes } of prefetching(parts, prefetch)) {
    for (let at = start, end = Math.min(start + bytes.length, node.size); at < end; ) {
      const offset = at % BLOCK_BYTES
      const data = bytes.subarray(at - start, Math.min(end, at - offset + BLOCK_BYTES) - start)
      yield { kind: 'block', index: (at - offset) / BLOCK_BYTES, offset, data }
      at += data.length
    }
  }
}

function narrowBlock({ path, base }: FileChange, block: Block, readOld: OldReader): Operation[] {
  const { index, offset = 0, data } = block
  const position = index * BLOCK_BYTES + offset
  const oldBytes = Math.min(data.length, (base?.size ?? 0) - position)
  // What cannot be compared is written whole.
  if (oldBytes <= 0 || !readOld(path, position, OLD_BLOCK.subarray(0, oldBytes))) return [block]
  return findRuns(data, oldBytes).map(({ start, end }) => ({
    kind: 'block',
    index,
    offset: offset + start,
    data: data.subarray(start, end)
  }))
}

/** Finds where `data` differs from the first `oldBytes` of `OLD_BLOCK`, or goes beyond them. */
function findRuns(data: Uint8Array, oldBytes: number): { start: number; end: number }[] {
  const runs: { start: number; end: number }[] = []
  const add = (start: number, end: number): void => {
    const last = runs[runs.length - 1]
    if (last !== undefined && start - last.end < GAP_BYTES) last.end = end
    else runs.push({ start, end })
  }
  NEW_BLOCK.set(data)
  const words = Math.floor(oldBytes / WORD_BYTES)
  for (let word = findDifference(0, words); word < words; word = findDifference(word + 1, words)) {
    add(word * WORD_BYTES, (word + 1) * WORD_BYTES)
  }
  for (let at = words * WORD_BYTES; at < oldBytes; at++) if (data[at] !== OLD_BLOCK[at]) add(at, at + 1)
  if (oldBytes < data.length) add(oldBytes, data.length)
  return runs
}

/** Returns the first word from `start` on in which the two blocks differ, or `end`. */
function findDifference(start: number, end: number): number {
  let word = start
  while (word < end && NEW_WORDS[word] === OLD_WORDS[word]) word++
  return word
}
