/**
 * Finds the blocks that a write to the snapshot will destroy, so that they can first be saved for readers of older
 * roots.
 */

import type { Hash } from '../../../base/model/index.ts'
import type { Change } from '../tree/changes.ts'
import { blockCount, blockHash, type DirNode, type FileNode, findNode, hasBlock, type TreeNode } from '../tree/tree.ts'

/** Block `index` of the file `node` at the path `file`. */
export interface LostBlock {
  file: string
  node: FileNode
  index: number
  hash: Hash
}

/** Yields the blocks of `tree` that the changes overwrite, cut off or remove. */
export function* lostBlocks(tree: DirNode, changes: readonly Change[]): Generator<LostBlock> {
  for (const change of changes) {
    yield* lostOf(change.path, findNode(tree, change.path), change.kind === 'file' ? change.node : undefined)
  }
}

function* lostOf(file: string, node: TreeNode | undefined, next?: FileNode): Generator<LostBlock> {
  if (node?.kind === 'dir') for (const [name, child] of node.children) yield* lostOf(`${file}/${name}`, child)
  if (node?.kind !== 'file') return
  // A file of one block has no list of hashes, so the loop at the end compares it.
  const listed = Math.min(node.blocks.count, next?.blocks.count ?? 0)
  if (next !== undefined && listed > 0) {
    for (const index of node.blocks.differences(next.blocks)) yield { file, node, index, hash: blockHash(node, index) }
  }
  for (let index = listed; index < blockCount(node.size); index++) {
    const hash = blockHash(node, index)
    if (!hasBlock(next, index, hash)) yield { file, node, index, hash }
  }
}
