/**
 * Computes the BLAKE3 hash of a 64 KiB block from the hashes of its 16 pages, so that a changed page is hashed alone.
 *
 * BLAKE3 is itself a binary Merkle tree over chunks of 1 KiB, in which an aligned page of 4 KiB is a subtree. The hash
 * of a subtree is called its chaining value. The native library does not reveal these values, so this file computes
 * them by sections 2.4 and 2.5 of BLAKE3's specification. The result equals `blake3(block)`.
 */

import { type Compress, compileCompression, LANES, VALUE_BYTES } from './blake3-compression.ts'

const CHUNK_BYTES = 1024
/** The chunks of a page are hashed side by side. */
export const PAGE_BYTES = LANES * CHUNK_BYTES
export const BLOCK_PAGES = 16
/** The chaining values of a block's pages. */
export const PAGE_VALUES_BYTES = BLOCK_PAGES * VALUE_BYTES

/** One compression takes this much of a chunk, or two chaining values. */
const MESSAGE_BYTES = 64
const [CHUNK_START, CHUNK_END, PARENT, ROOT] = [1, 2, 4, 8]
const IV = [0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19]

// The memory holds a page, one level of chaining values, the initial value for each lane, and rows for `Compress`.
const VALUES_AT = PAGE_BYTES
const IV_AT = VALUES_AT + PAGE_VALUES_BYTES
const ROW_BYTES = LANES * VALUE_BYTES
const PARENT_ROW_AT = IV_AT + ROW_BYTES
const PAGE_ROWS_AT = PARENT_ROW_AT + ROW_BYTES

export class PageHasher {
  readonly #compress: Compress
  readonly #memory: Buffer
  readonly #result: Uint8Array

  /** Throws if this process cannot run WebAssembly with vectors. */
  constructor() {
    const { compress, memory } = compileCompression()
    this.#compress = compress
    this.#memory = Buffer.from(memory)
    this.#result = this.#memory.subarray(VALUES_AT, VALUES_AT + VALUE_BYTES)
    const write = (at: number, words: number[]) => {
      for (const [index, word] of words.entries()) this.#memory.writeUInt32LE(word, at + 4 * index)
    }
    const inLanes = (word: number) => new Array<number>(LANES).fill(word)
    const rowOf = (counters: number[]) => [
      ...IV.slice(0, 4).flatMap(inLanes),
      ...counters,
      ...[0, MESSAGE_BYTES].flatMap(inLanes)
    ]
    for (let lane = 0; lane < LANES; lane++) write(IV_AT + lane * VALUE_BYTES, IV)
    write(PARENT_ROW_AT, rowOf(inLanes(0)))
    // The counter of a chunk is its number in the block.
    for (let place = 0; place < BLOCK_PAGES; place++) {
      write(PAGE_ROWS_AT + place * ROW_BYTES, rowOf(inLanes(place * LANES).map((first, lane) => first + lane)))
    }
  }

  /**
   * Writes the chaining value of a whole page into its place among those of its block.
   *
   * @param place the page's number within the block
   */
  hashPage(page: Uint8Array, place: number, values: Uint8Array): void {
    this.#memory.set(page)
    for (let at = 0; at < CHUNK_BYTES; at += MESSAGE_BYTES) {
      const flags = (at === 0 ? CHUNK_START : 0) | (at === CHUNK_BYTES - MESSAGE_BYTES ? CHUNK_END : 0)
      this.#compress(VALUES_AT, at === 0 ? IV_AT : VALUES_AT, at, CHUNK_BYTES, PAGE_ROWS_AT + place * ROW_BYTES, flags)
    }
    values.set(this.#join(LANES, PARENT), place * VALUE_BYTES)
  }

  /** Returns a block's hash from the chaining values of all its pages. The bytes are valid until the next call. */
  hashBlock(values: Uint8Array): Uint8Array {
    this.#memory.set(values, VALUES_AT)
    return this.#join(BLOCK_PAGES, PARENT | ROOT)
  }

  /** Joins pairs of chaining values in place, level by level. Surplus lanes overwrite only values that are used up. */
  #join(count: number, topFlags: number): Uint8Array {
    for (let parents = count >> 1; parents > 0; parents >>= 1) {
      for (let first = 0; first < parents; first += LANES) {
        const pairs = VALUES_AT + first * MESSAGE_BYTES
        const flags = parents === 1 ? topFlags : PARENT
        this.#compress(VALUES_AT + first * VALUE_BYTES, IV_AT, pairs, MESSAGE_BYTES, PARENT_ROW_AT, flags)
      }
    }
    return this.#result
  }
}
