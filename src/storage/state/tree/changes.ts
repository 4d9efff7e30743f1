/**
 * Computes the difference between two state trees, for commits, rollbacks, replicas and copies from peers. A `Change`
 * names an entry that differs. An `Operation` is a step of bounded size that includes the data, and is what the journal
 * stores and `TreeWriter` applies.
 */

import { blake3Hex } from '../../../base/crypto/index.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import { blockCount, blockHash, blockLength, type DirNode, EMPTY_DIR, type FileNode, sameNode } from './tree.ts'

/** One step from one tree to another. Steps are idempotent, so a journal can replay them. */
export type Change =
  | { kind: 'remove'; path: string }
  | { kind: 'dir'; path: string }
  | { kind: 'link'; path: string; target: string }
  | {
      kind: 'file'
      path: string
      node: FileNode
      /** The file that is there now; undefined when there is none. */
      base: FileNode | undefined
    }

/** A change cut into pieces of bounded size; `block` belongs to the last `file`. */
export type Operation =
  | Exclude<Change, { kind: 'file' }>
  | {
      kind: 'file'
      path: string
      executable: boolean
      size: number
      /** `fresh` creates a file of zeros, `patch` resizes the existing file, and `staged` renames a prepared one. */
      base: 'fresh' | 'patch' | 'staged'
      /** Name of the prepared file. */
      staged?: string
    }
  /** The data begin `offset` bytes into the block, or at its start. */
  | { kind: 'block'; index: number; offset?: number; data: Uint8Array }

/** Steps that make a tree `from` equal to `to`, parents before children. */
export async function planChanges(from: DirNode, to: DirNode): Promise<Change[]> {
  const changes: Change[] = []
  await planDir(from, to, '', changes, new Pacer())
  return changes
}

async function planDir(from: DirNode, to: DirNode, path: string, changes: Change[], pacer: Pacer): Promise<void> {
  if (sameNode(from, to)) return
  const prefix = path === '' ? '' : `${path}/`
  // Removals come first, because they free disk space for the rest.
  for (const [name, , node] of to.children.changesSince(from.children)) {
    if (pacer.due()) await pacer.pause()
    if (node === undefined) changes.push({ kind: 'remove', path: prefix + name })
  }
  for (const [name, old, node] of to.children.changesSince(from.children)) {
    if (pacer.due()) await pacer.pause()
    if (node === undefined || sameNode(old, node)) continue
    const at = prefix + name
    if (node.kind === 'link') changes.push({ kind: 'link', path: at, target: node.target })
    else if (node.kind === 'file') {
      changes.push({ kind: 'file', path: at, node, base: old?.kind === 'file' ? old : undefined })
    } else {
      if (old?.kind !== 'dir') changes.push({ kind: 'dir', path: at })
      await planDir(old?.kind === 'dir' ? old : EMPTY_DIR, node, at, changes, pacer)
    }
  }
}

export const ZERO_BLOCK: Uint8Array = new Uint8Array(BLOCK_BYTES)
export const ZERO_BLOCK_HASH = blake3Hex(ZERO_BLOCK)

/** Indices of the blocks that have to be written to make `node` out of `base` (or out of a file of zeros). */
export function* changedBlocks(node: FileNode, base: FileNode | undefined): Generator<number> {
  const count = blockCount(node.size)
  const shared = Math.min(count, blockCount(base?.size ?? 0))
  if (shared > 1) yield* node.blocks.differences(base!.blocks)
  else if (shared === 1 && blockHash(node, 0) !== blockHash(base!, 0)) yield 0
  for (let index = shared; index < count; index++) if (blockHash(node, index) !== ZERO_BLOCK_HASH) yield index
}

/** Bytes of the blocks that `changedBlocks` names. */
export function changedBytes(node: FileNode, base: FileNode | undefined): number {
  let bytes = 0
  for (const index of changedBlocks(node, base)) bytes += blockLength(node.size, index)
  return bytes
}

/** At most this many bytes of new or mostly rewritten files go through the journal in one commit. */
const INLINE_BYTES_MAX = 8 * 1024 * 1024

export type FileChange = Extract<Change, { kind: 'file' }>

/** A smaller file is hashed whole in less time than it takes to keep track of its changes. */
export const LARGE_FILE_BYTES = 1024 * 1024

export function isLargePatch(change: Change): boolean {
  return change.kind === 'file' && change.base !== undefined && change.node.size >= LARGE_FILE_BYTES
}

/** Returns the changes that are too large for the journal. Their files are prepared whole and moved into place. */
export function largeChanges(changes: readonly Change[]): FileChange[] {
  let inlineBytes = 0
  return changes.filter((change): change is FileChange => {
    if (change.kind !== 'file') return false
    const bytes = changedBytes(change.node, change.base)
    // The journal writes a change twice, which is still less than a copy of a file that has mostly stayed the same.
    if (change.base !== undefined && 2 * bytes < change.node.size) return false
    if (inlineBytes + bytes > INLINE_BYTES_MAX) return true
    inlineBytes += bytes
    return false
  })
}

/** Reads a block of a changed file. The returned bytes need to stay valid only until the next call. */
export type BlockReader = (path: string, node: FileNode, index: number) => Promise<Uint8Array> | Uint8Array

/** Moves the prepared file `staged` into the place of a file. */
export function stagedFile({ path, node }: FileChange, staged: string): Operation {
  return { kind: 'file', path, executable: node.executable, size: node.size, base: 'staged', staged }
}

/** The operations of one change. `staged`: the name of the prepared file, when there is one. */
export async function* operationsOf(
  change: Change,
  readBlock: BlockReader,
  staged: string | undefined
): AsyncGenerator<Operation> {
  if (change.kind !== 'file') {
    yield change
    return
  }
  if (staged !== undefined) {
    yield stagedFile(change, staged)
    return
  }
  const { path, node, base } = change
  const head = { kind: 'file' as const, path, executable: node.executable, size: node.size }
  yield { ...head, base: base === undefined ? 'fresh' : 'patch' }
  for (const index of changedBlocks(node, base)) {
    yield { kind: 'block', index, data: await readBlock(path, node, index) }
  }
}
