/**
 * A temporary file for blocks that a commit is about to overwrite, but that a peer or a backup still needs because it
 * is reading an older root. Blocks are addressed by hash, and the file does not survive a restart.
 */

import fs from 'node:fs'
import path from 'node:path'
import type { Hash } from '../../../base/model/index.ts'
import { measureDisk } from '../../../base/system/disk-room.ts'

/** Slots consist of whole pages, so that freed slots fit other blocks. */
const PAGE_BYTES = 4096
/** By default the file takes at most this fraction of the free space, because the node needs room for its ledgers. */
const DISK_SHARE = 1 / 4
/** Free space is checked again after this much growth. */
const GROWTH_BYTES = 4 * 1024 * 1024

interface HeldBlock {
  at: number
  bytes: number
  /** The roots that need the block. */
  roots: Set<Hash>
}

/** Keeps each block until no root that needs it is held any more. The size of the file is bounded. */
export class HeldBlocks {
  readonly #file: string
  readonly #maxBytes: number
  readonly #diskShare: number
  readonly #blocks = new Map<Hash, HeldBlock>()
  /** The offsets of free slots, by their size in pages. */
  readonly #free = new Map<number, number[]>()
  #fd = -1
  #end = 0
  /** The file may grow to this size without another check of free space. */
  #roomEnd = 0

  constructor(file: string, maxBytes: number, diskShare = DISK_SHARE) {
    this.#file = file
    this.#maxBytes = maxBytes
    this.#diskShare = diskShare
    fs.rmSync(file, { force: true })
  }

  get isEmpty(): boolean {
    return this.#blocks.size === 0
  }

  /** Marks a block as needed by `roots`. Returns false if the block is not held. */
  claim(hash: Hash, roots: readonly Hash[]): boolean {
    const block = this.#blocks.get(hash)
    for (const root of roots) block?.roots.add(root)
    return block !== undefined
  }

  /** Stores a block for `roots`. Returns false if there is no room. */
  add(hash: Hash, bytes: Uint8Array, roots: readonly Hash[]): boolean {
    const pages = Math.ceil(bytes.length / PAGE_BYTES)
    let at = this.#free.get(pages)?.pop()
    if (at === undefined) {
      if (!this.#hasRoom(this.#end + pages * PAGE_BYTES)) return false
      at = this.#end
      this.#end += pages * PAGE_BYTES
    }
    if (this.#fd < 0) this.#fd = fs.openSync(this.#file, 'w+', 0o600)
    fs.writeSync(this.#fd, bytes, 0, bytes.length, at)
    this.#blocks.set(hash, { at, bytes: bytes.length, roots: new Set(roots) })
    return true
  }

  /** Returns the block without verifying it, or undefined if it is not stored. */
  read(hash: Hash): Uint8Array | undefined {
    const block = this.#blocks.get(hash)
    if (block === undefined) return undefined
    const bytes = Buffer.alloc(block.bytes)
    fs.readSync(this.#fd, bytes, 0, block.bytes, block.at)
    return bytes
  }

  /** `root` is no longer held: blocks that no other root needs are dropped. */
  drop(root: Hash): void {
    for (const [hash, { at, bytes, roots }] of this.#blocks) {
      if (!roots.delete(root) || roots.size > 0) continue
      this.#blocks.delete(hash)
      const pages = Math.ceil(bytes / PAGE_BYTES)
      this.#free.getOrInsert(pages, []).push(at)
    }
    if (this.#blocks.size === 0) this.clear()
  }

  clear(): void {
    this.#blocks.clear()
    this.#free.clear()
    this.#end = 0
    this.#roomEnd = 0
    if (this.#fd < 0) return
    fs.closeSync(this.#fd)
    this.#fd = -1
    fs.rmSync(this.#file, { force: true })
  }

  #hasRoom(end: number): boolean {
    if (end > this.#maxBytes) return false
    if (end <= this.#roomEnd) return true
    const { freeBytes } = measureDisk(path.dirname(this.#file))
    const wanted = end + GROWTH_BYTES
    if (wanted > (freeBytes + this.#end) * this.#diskShare) return false
    this.#roomEnd = wanted
    return true
  }
}
