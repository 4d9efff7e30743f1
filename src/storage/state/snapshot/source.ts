import fs from 'node:fs'
import { blake3Hex } from '../../../base/crypto/index.ts'
import { readAt, readAtSync } from '../../../base/util/file-io.ts'
import { isNotAFile, isUnreadable } from '../disk/errors.ts'
import { OPEN_READ } from '../disk/files.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import { blockHash, blockLength, type FileNode } from '../tree/tree.ts'

const AHEAD_BYTES = 16 * BLOCK_BYTES
/** Scattered changes often lie in a few neighbouring blocks. */
const READS_BEFORE_AHEAD = 4

/**
 * Reads blocks from the files of a directory, and verifies each against its hash in the Merkle tree. Blocks are mostly
 * read in order, so the last file stays open and sequential reads trigger read-ahead.
 */
export class BlockSource {
  readonly #dir: string
  #path: string | undefined
  #fd = -1
  #small: Buffer | undefined
  #ahead: Buffer | undefined
  #aheadStart = 0
  #aheadEnd = 0
  #readsInOrder = 0

  constructor(dir: string) {
    this.#dir = dir
  }

  /**
   * Returns block `index` of `path`, or undefined if it is missing, damaged or differs from that of `node`. The bytes
   * are valid only until the next read, and calls must not overlap.
   */
  async read(path: string, node: FileNode, index: number): Promise<Uint8Array | undefined> {
    let bytes: Uint8Array | undefined
    try {
      this.#open(path)
      bytes = node.size <= BLOCK_BYTES ? this.#readSmall(node.size) : await this.#readAhead(node, index)
    } catch (error) {
      if (isUnreadable(error) || isNotAFile(error)) return undefined
      throw error
    }
    if (bytes === undefined || blake3Hex(bytes) !== blockHash(node, index)) return undefined
    return bytes
  }

  #readSmall(size: number): Uint8Array | undefined {
    // A file that grows would otherwise need a new buffer each time.
    if (this.#small === undefined || this.#small.length < size) this.#small = Buffer.allocUnsafe(2 * size)
    const bytes = this.#small.subarray(0, size)
    return readAtSync(this.#fd, bytes, 0) === size ? bytes : undefined
  }

  /** Reads ahead once several blocks have been requested in order. */
  async #readAhead(node: FileNode, index: number): Promise<Uint8Array | undefined> {
    const start = index * BLOCK_BYTES
    const length = blockLength(node.size, index)
    if (start < this.#aheadStart || start + length > this.#aheadEnd) {
      this.#readsInOrder = start === this.#aheadEnd ? this.#readsInOrder + 1 : 0
      const wanted = this.#readsInOrder >= READS_BEFORE_AHEAD ? Math.min(AHEAD_BYTES, node.size - start) : length
      if (this.#ahead === undefined || this.#ahead.length < wanted) this.#ahead = Buffer.allocUnsafeSlow(wanted)
      this.#aheadStart = start
      this.#aheadEnd = start
      this.#aheadEnd += await readAt(this.#fd, this.#ahead.subarray(0, wanted), start, BLOCK_BYTES)
    }
    if (start + length > this.#aheadEnd) return undefined
    return this.#ahead?.subarray(start - this.#aheadStart, start - this.#aheadStart + length)
  }

  close(): void {
    if (this.#fd >= 0) fs.closeSync(this.#fd)
    this.#fd = -1
    this.#path = undefined
    this.#aheadStart = 0
    this.#aheadEnd = 0
    this.#readsInOrder = 0
  }

  [Symbol.dispose](): void {
    this.close()
  }

  #open(path: string): void {
    if (this.#path === path) return
    this.close()
    this.#fd = fs.openSync(`${this.#dir}/${path}`, OPEN_READ)
    this.#path = path
  }
}
