/**
 * A backup reads one state from the snapshot's files, for as long as that takes, while commits change those files in
 * place. Copy-on-write keeps that state readable, so the reader need not be faster than the writer:
 *
 * - The files hold the state when it is pinned.
 * - Before a write, each block that it destroys and that is still unread is saved. A block is saved at most once, so
 *   the size of the state bounds both the extra work and the extra disk space, at any rate of writes.
 * - The reader looks for a saved block after it has read the file. If there is none, no write had reached that block.
 * - A commit never waits for the reader, and never fails because of it. If a block cannot be saved, the reader fails.
 */
import fs from 'node:fs'
import path from 'node:path'
import { blake3Hex } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { StateError, toStateError } from '../disk/errors.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import type { Snapshot } from '../snapshot/snapshot.ts'
import { BlockSource } from '../snapshot/source.ts'
import type { Change } from '../tree/changes.ts'
import { blockCount, blockHash, type DirNode, type FileNode, findNode, hasBlock } from '../tree/tree.ts'
import { HeldBlocks } from './held-blocks.ts'
import { lostBlocks } from './lost-blocks.ts'
import { readPart } from './read-part.ts'

/** Saved blocks take at most this fraction of the free space, because the node stops if it cannot write its ledgers. */
const DISK_SHARE = 1 / 2

/** A committed state that stays readable until it is released. Each of its files can be read once. */
export class PinnedState {
  readonly root: Hash
  readonly tree: DirNode
  readonly #snapshot: Snapshot
  readonly #dir: string
  readonly #saved: HeldBlocks
  readonly #onRelease: () => void
  /** The number of blocks that have been read, by path. Files of one block are left out, as there may be a million. */
  readonly #progress = new Map<string, number>()
  readonly #pacer = new Pacer()
  /** Why the state is no longer readable. */
  #failure: StateError | undefined

  /**
   * The snapshot's files must hold the committed state, and no write may be under way.
   *
   * @param file takes the saved blocks
   */
  constructor(snapshot: Snapshot, file: string, onRelease: () => void) {
    this.root = snapshot.root
    this.tree = snapshot.tree
    this.#snapshot = snapshot
    this.#dir = path.dirname(file)
    this.#saved = new HeldBlocks(file, Number.POSITIVE_INFINITY, DISK_SHARE)
    this.#onRelease = onRelease
  }

  /**
   * Yields the content of a file of `tree` in pieces of at most `pieceBytes`, which is a multiple of the block size.
   * Each block is checked against its hash.
   *
   * @throws StateError 'snapshot-damaged', 'disk-full' or 'io'
   */
  async *read(file: string, node: FileNode, pieceBytes: number): AsyncGenerator<Uint8Array> {
    for (let start = 0; start < node.size; start += pieceBytes) {
      if (this.#pacer.due()) await this.#pacer.pause()
      const end = Math.min(start + pieceBytes, node.size)
      const piece = await this.#readPiece(file, node, start, end).catch((error: unknown) => {
        throw toStateError(error, `reading ${file} of the agreed state`)
      })
      if (node.size > BLOCK_BYTES) this.#progress.set(file, blockCount(end))
      yield piece
    }
  }

  /** Saves the unread blocks that these changes of the snapshot's files destroy. */
  async beforeWrite(changes: readonly Change[]): Promise<void> {
    using source = new BlockSource(this.#snapshot.dir)
    const pacer = new Pacer()
    try {
      for (const { file, node, index, hash } of lostBlocks(this.#snapshot.written.node, changes)) {
        if (pacer.due(4)) await pacer.pause()
        if (!this.#isUnread(file, index, hash) || this.#saved.claim(hash, [])) continue
        const bytes = await source.read(file, node, index)
        if (this.#failure !== undefined) return
        // A damaged block is not saved. The reader will miss it, and report the damage.
        if (bytes === undefined) continue
        fs.mkdirSync(this.#dir, { recursive: true })
        if (this.#saved.add(hash, bytes, [])) continue
        const message = `too little disk space in ${path.dirname(this.#dir)} to keep the old blocks of a changing state`
        throw new StateError('disk-full', `${message}: make room, or stop the node, and try again`)
      }
    } catch (error) {
      this.#end(toStateError(error, 'keeping the old blocks of a changing state'))
    }
  }

  /** Frees the saved blocks. Idempotent. */
  release(): void {
    this.#end(new StateError('io', 'the state is closed'))
  }

  [Symbol.dispose](): void {
    this.release()
  }

  async #readPiece(file: string, node: FileNode, start: number, end: number): Promise<Uint8Array> {
    const found = await readPart(`${this.#snapshot.dir}/${file}`, start, end - start)
    if (this.#failure !== undefined) throw this.#failure
    const blocks: Uint8Array[] = []
    for (let at = 0; at < end - start; at += BLOCK_BYTES) {
      const hash = blockHash(node, (start + at) / BLOCK_BYTES)
      const block = this.#saved.read(hash) ?? found?.subarray(at, at + BLOCK_BYTES)
      if (block === undefined || blake3Hex(block) !== hash) {
        this.#snapshot.suspect(file)
        throw new StateError('snapshot-damaged', `${file} of the agreed state is damaged on this node`)
      }
      blocks.push(block)
    }
    return Buffer.concat(blocks)
  }

  #isUnread(file: string, index: number, hash: Hash): boolean {
    const node = findNode(this.tree, file)
    return node?.kind === 'file' && hasBlock(node, index, hash) && index >= (this.#progress.get(file) ?? 0)
  }

  #end(failure: StateError): void {
    this.#failure ??= failure
    this.#onRelease()
    try {
      this.#saved.clear()
    } catch {
      // This must not fail a commit. The next start removes the file.
    }
  }
}
