/**
 * The serving side of state transfer: answers peers' requests for chunks of the last agreed state, and pins states for
 * backups.
 *
 * Commits change the snapshot's files in place, while a peer needs one root for its whole copy. Copy-on-write solves
 * that: before a write, the blocks that held roots still need are saved (held-roots.ts and held-blocks.ts). Every chunk
 * is verified against its hash before it is served, so a race or damage yields a missing chunk and never a wrong one.
 */

import fs from 'node:fs'
import path from 'node:path'
import type { Hash } from '../../../base/model/index.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import type { Snapshot } from '../snapshot/snapshot.ts'
import { BlockSource } from '../snapshot/source.ts'
import type { Change } from '../tree/changes.ts'
import { type ChunkWant, chunkOfNode, isChunk, ROOT_LEVEL } from '../tree/chunks.ts'
import {
  blockCount,
  blockHash,
  type DirNode,
  encodeRootChunk,
  type FileNode,
  findNode,
  hasBlock
} from '../tree/tree.ts'
import { HeldBlocks } from './held-blocks.ts'
import { type Copier, HeldRoots } from './held-roots.ts'
import { lostBlocks } from './lost-blocks.ts'
import { PinnedState } from './pinned-state.ts'
import { readPart } from './read-part.ts'

/** The most blocks in a single read. */
const RUN_BLOCKS_MAX = 64
/** The pacer's weight for one chunk, which makes it read the clock after each. */
const WANT_STEPS = 32

/** Held roots are evicted when their old blocks exceed this size. */
const HELD_BYTES_MAX = 256 * 1024 * 1024
/** This node itself. */
const SELF: Copier = { name: '', isMember: true }

/** Reads chunks of the last agreed state, and of older roots for as long as a peer keeps requesting them. */
export class SnapshotReader {
  readonly #snapshot: Snapshot
  readonly #held: HeldRoots
  readonly #heldBlocks: HeldBlocks
  readonly #pinned = new Set<PinnedState>()
  readonly #pinnedDir: string
  #pinCount = 0
  #hadOldBlocks = false
  readonly #reading = new Set<Promise<unknown>>()
  readonly #writeBack: () => Promise<void>

  /** @param writeBack makes the snapshot's files hold the committed state */
  constructor(snapshot: Snapshot, metaDir: string, writeBack: () => Promise<void>) {
    this.#snapshot = snapshot
    this.#writeBack = writeBack
    this.#heldBlocks = new HeldBlocks(path.join(metaDir, 'held'), HELD_BYTES_MAX)
    this.#held = new HeldRoots((root) => this.#heldBlocks.drop(root))
    this.#pinnedDir = path.join(metaDir, 'pinned')
    fs.rmSync(this.#pinnedDir, { recursive: true, force: true })
    snapshot.observer = {
      // While a state is pinned, every commit is written, so that no ledger waits for the old blocks of many commits.
      needs: (root) => this.#held.has(root) || this.#pinned.size > 0,
      beforeWrite: async (changes) => {
        for (const pinned of this.#pinned) await pinned.beforeWrite(changes)
        await this.#preserve(changes)
      }
    }
  }

  /** Root of the last agreed state. */
  get root(): Hash {
    return this.#snapshot.root
  }

  /** Tree of the last agreed state. */
  get tree(): DirNode {
    return this.#snapshot.tree
  }

  /** Returns each verified chunk, or undefined if this node lacks it. Adjacent blocks are read with one system call. */
  readChunks(root: Hash, wants: readonly ChunkWant[], copier = SELF): Promise<(Uint8Array | undefined)[]> {
    const work = this.#readChunks(root, wants, copier).finally(() => this.#reading.delete(work))
    this.#reading.add(work)
    return work
  }

  /** Returns the chunk of the current root, and holds that root for the copier. */
  async readRootChunk(copier = SELF): Promise<Uint8Array | undefined> {
    await this.#snapshot.writing
    const { root } = this.#snapshot
    const tree = await this.#findTree(root, copier)
    return tree === undefined ? undefined : encodeRootChunk(tree)
  }

  /** Only for the store's `pin`, which ensures that the files hold the committed state and are not being written. */
  pinWritten(): PinnedState {
    const file = path.join(this.#pinnedDir, String(this.#pinCount++))
    const pinned: PinnedState = new PinnedState(this.#snapshot, file, () => this.#pinned.delete(pinned))
    this.#pinned.add(pinned)
    return pinned
  }

  /** Reports a file of the last agreed state whose content is wrong. */
  suspect(file: string): void {
    this.#snapshot.suspect(file)
  }

  /**
   * Drops the roots that nobody asks for. If old blocks were held at the last call too, it drops all roots, so that no
   * peer can keep a deleted value here. A copy that takes so long goes on with a newer root.
   */
  releaseOld(): void {
    this.#held.dropOld()
    if (this.#hadOldBlocks && !this.#heldBlocks.isEmpty) this.#release()
    this.#hadOldBlocks = !this.#heldBlocks.isEmpty
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#reading)
    for (const pinned of this.#pinned) pinned.release()
    this.#release()
  }

  async #readChunks(root: Hash, wants: readonly ChunkWant[], copier: Copier): Promise<(Uint8Array | undefined)[]> {
    const tree = await this.#findTree(root, copier)
    // An earlier root was written before the next commit, if it was held.
    if (tree !== undefined && root === this.#snapshot.root) await this.#writeBack()
    const chunks: (Uint8Array | undefined)[] = []
    const pacer = new Pacer()
    while (chunks.length < wants.length) {
      const want = wants[chunks.length]!
      const node = tree === undefined || !isReadable(want) ? undefined : findNode(tree, want.path)
      if (tree === undefined || node === undefined) chunks.push(undefined)
      else if (want.level === ROOT_LEVEL) chunks.push(want.hash === root ? encodeRootChunk(tree) : undefined)
      else if (node.kind === 'file' && want.level === 0) {
        const run = takeRun(wants, chunks.length, node)
        for (const chunk of await this.#readRun(want.path, node, run)) chunks.push(chunk)
      } else {
        const bytes = await chunkOfNode(node, want)
        chunks.push(bytes !== undefined && isChunk(want, bytes) ? bytes : undefined)
      }
      if (pacer.due(WANT_STEPS)) await pacer.pause()
    }
    return chunks
  }

  async #findTree(root: Hash, copier: Copier): Promise<DirNode | undefined> {
    const held = this.#held.find(root, copier)
    if (held !== undefined) return held
    // Peers ask for the newest root, which may be in the middle of being written.
    await this.#snapshot.writing
    const { isReadable, tree } = this.#snapshot
    if (root !== this.#snapshot.root || !isReadable) return undefined
    return this.#held.find(root, copier) ?? (this.#held.hold(root, tree, copier) ? tree : undefined)
  }

  /** Reads adjacent blocks of one file, and falls back on the saved blocks for those that were overwritten. */
  async #readRun(file: string, node: FileNode, run: readonly ChunkWant[]): Promise<(Uint8Array | undefined)[]> {
    const start = run[0]!.index * BLOCK_BYTES
    const length = Math.min(run.length * BLOCK_BYTES, node.size - start)
    const bytes = length > 0 ? await readPart(`${this.#snapshot.dir}/${file}`, start, length) : undefined
    return run.map((want, i) => {
      const block = bytes?.subarray(i * BLOCK_BYTES, Math.min((i + 1) * BLOCK_BYTES, length))
      if (block !== undefined && isChunk(want, block)) return block
      const kept = this.#readHeld(want)
      // A block of an earlier root may be gone, but a missing block of the current root means damage.
      if (kept === undefined && want.index < blockCount(node.size) && blockHash(node, want.index) === want.hash) {
        if (findNode(this.#snapshot.tree, file) === node) this.#snapshot.suspect(file)
      }
      return kept
    })
  }

  #readHeld(want: ChunkWant): Uint8Array | undefined {
    const bytes = this.#heldBlocks.read(want.hash)
    return bytes !== undefined && isChunk(want, bytes) ? bytes : undefined
  }

  /** Runs before the snapshot changes, and saves the blocks that held roots still need. */
  async #preserve(changes: readonly Change[]): Promise<void> {
    this.#held.dropOld()
    if (this.#held.size === 0) return
    using source = new BlockSource(this.#snapshot.dir)
    const pacer = new Pacer()
    try {
      for (const { file, node, index, hash } of lostBlocks(this.#snapshot.written.node, changes)) {
        if (this.#held.size === 0) return
        if (pacer.due()) await pacer.pause()
        const needing = this.#rootsWith(file, index, hash)
        if (needing.length === 0 || this.#heldBlocks.claim(hash, needing)) continue
        const bytes = await source.read(file, node, index)
        if (bytes === undefined) continue
        for (;;) {
          const roots = this.#rootsWith(file, index, hash)
          if (roots.length === 0 || this.#heldBlocks.add(hash, bytes, roots)) break
          this.#held.dropLast()
        }
      }
    } catch {
      // The disk is full or damaged. Copiers must start again with the next root.
      this.#release()
    }
  }

  /** The held roots that have this block in this place. */
  #rootsWith(file: string, index: number, hash: Hash): Hash[] {
    return this.#held.filter((tree) => {
      const node = findNode(tree, file)
      return node?.kind === 'file' && hasBlock(node, index, hash)
    })
  }

  #release(): void {
    this.#held.dropAll()
    this.#heldBlocks.clear()
  }
}

/** Validates the numbers in a peer's request. */
function isReadable(want: ChunkWant): boolean {
  return [want.level, want.index, want.bytes].every((value) => Number.isSafeInteger(value) && value >= 0)
}

/** Returns the wants from `first` on that ask for adjacent blocks of one file. */
function takeRun(wants: readonly ChunkWant[], first: number, node: FileNode): ChunkWant[] {
  const { path: file, index } = wants[first]!
  const run = [wants[first]!]
  for (let next = wants[first + 1]; next !== undefined; next = wants[first + run.length]) {
    if (next.path !== file || next.level !== 0 || next.index !== index + run.length) break
    if (run.length >= RUN_BLOCKS_MAX || next.index >= blockCount(node.size)) break
    run.push(next)
  }
  return run
}
