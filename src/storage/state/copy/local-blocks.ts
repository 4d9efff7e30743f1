/**
 * When a state is copied from peers, most of its blocks usually exist on this node already, perhaps under another path.
 * This index lets the copy read them from disk instead of downloading them.
 */

import type { Hash } from '../../../base/model/index.ts'
import { BlockSource } from '../snapshot/source.ts'
import { ZERO_BLOCK, ZERO_BLOCK_HASH } from '../tree/changes.ts'
import type { ChunkWant } from '../tree/chunks.ts'
import { blockCount, blockHash, type DirNode, type FileNode, findNode, hasBlock } from '../tree/tree.ts'

const INDEXED_MAX = 256 * 1024

type Side = 'snapshot' | 'state' | 'staged'

interface Place {
  side: Side
  path: string
  node: FileNode
  index: number
}

export interface LocalTrees {
  state: DirNode | undefined
  snapshot: DirNode
  /** Files that an earlier copy left. */
  staged: readonly { name: string; node: FileNode }[]
}

export interface LocalBlock {
  /** Valid only until the next read. */
  bytes: Uint8Array
  /** True if the block lies in a staged file, where it may be overwritten. */
  isStaged: boolean
}

/** Finds blocks that need no fetching: in the snapshot, in the state directory, or in the files of an earlier copy. */
export class LocalBlocks {
  readonly #sources: Record<Side, BlockSource>
  readonly #trees: [Side, DirNode][]
  readonly #places = new Map<Hash, Place>()
  readonly #dirs = new Map<string, DirNode>()
  readonly #files = new Map<string, FileNode>()
  readonly #indexedMax: number
  #added = 0

  /** @param indexedMax how many blocks are indexed by hash. Other blocks are found only at the same path and offset. */
  constructor(dirs: Record<Side, string>, trees: LocalTrees, indexedMax = INDEXED_MAX) {
    this.#indexedMax = indexedMax
    this.#sources = {
      snapshot: new BlockSource(dirs.snapshot),
      state: new BlockSource(dirs.state),
      staged: new BlockSource(dirs.staged)
    }
    this.#trees = [['snapshot', trees.snapshot]]
    if (trees.state !== undefined && trees.state.hash !== trees.snapshot.hash) this.#trees.push(['state', trees.state])
    for (const [side, tree] of this.#trees) this.#collect(tree, '', side)
    for (const { name, node } of trees.staged) this.#collectFile(name, node, 'staged')
  }

  /** Returns a directory of the snapshot whose listing has this size and hash. */
  findDir(size: number, hash: Hash): DirNode | undefined {
    return this.#dirs.get(`${size}:${hash}`)
  }

  /** Returns a file of several blocks whose content has this size and hash. */
  findFile(size: number, hash: Hash): FileNode | undefined {
    return this.#files.get(`${size}:${hash}`)
  }

  /** Returns the verified block, or undefined if this node does not have it. Calls must not overlap. */
  async read(want: ChunkWant): Promise<LocalBlock | undefined> {
    if (want.hash === ZERO_BLOCK_HASH) return { bytes: ZERO_BLOCK, isStaged: false }
    for (const place of this.#ownPlaces(want)) {
      const block = await this.#readPlace(place)
      if (block !== undefined) return block
    }
    const place = this.#places.get(want.hash)
    if (place === undefined) return undefined
    const block = await this.#readPlace(place)
    if (block === undefined) this.#places.delete(want.hash)
    return block
  }

  /** Indexes a block of a staged file, unless the index is full. */
  add(hash: Hash, name: string, node: FileNode, index: number): void {
    if (this.#added >= this.#indexedMax || this.#places.has(hash)) return
    this.#places.set(hash, { side: 'staged', path: name, node, index })
    this.#added++
  }

  /** Drops the read-ahead buffers. Call this after files have been written. */
  refresh(): void {
    this.close()
  }

  close(): void {
    for (const source of Object.values(this.#sources)) source.close()
  }

  async #readPlace({ side, path, node, index }: Place): Promise<LocalBlock | undefined> {
    const bytes = await this.#sources[side].read(path, node, index)
    return bytes === undefined ? undefined : { bytes, isStaged: side === 'staged' }
  }

  /** Looks at the same position of the same file. That finds most blocks of a changed file without an index. */
  #ownPlaces({ path, index, hash }: ChunkWant): Place[] {
    const places: Place[] = []
    for (const [side, tree] of this.#trees) {
      const node = findNode(tree, path)
      if (node?.kind === 'file' && hasBlock(node, index, hash)) places.push({ side, path, node, index })
    }
    return places
  }

  #collect(dir: DirNode, path: string, side: Side): void {
    if (side === 'snapshot') this.#dirs.set(`${dir.size}:${dir.hash}`, dir)
    for (const [name, node] of dir.children) {
      const at = path === '' ? name : `${path}/${name}`
      if (node.kind === 'dir') this.#collect(node, at, side)
      else if (node.kind === 'file') this.#collectFile(at, node, side)
    }
  }

  #collectFile(path: string, node: FileNode, side: Side): void {
    if (node.blocks.count > 0) this.#files.set(`${node.size}:${node.hash}`, node)
    for (let index = 0; index < blockCount(node.size) && this.#places.size < this.#indexedMax; index++) {
      const hash = blockHash(node, index)
      if (!this.#places.has(hash)) this.#places.set(hash, { side, path, node, index })
    }
  }
}
