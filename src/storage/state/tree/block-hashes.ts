/**
 * The Merkle tree over the blocks of one file or directory listing (protocols/state.md). A "list" is an inner node with
 * up to 1,024 hashes. In memory each list is split into "pieces" of 64 hashes, which versions of the file share, so
 * that changing one block of a huge file copies and rehashes very little.
 */

import { blake3Hex } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { LIST_FANOUT } from '../disk/limits.ts'

export const HASH_BYTES = 32
/** A list is kept in pieces of this many hashes. Copying whole lists in each ledger would keep the garbage collector busy. */
const PIECE_HASHES = 64
const LIST_PIECES = LIST_FANOUT / PIECE_HASHES
const LIST_TAG = Buffer.from('hp-p2p/state-list/1\0')
/** BLAKE3 is twice as fast on one buffer as on a short tag and then the rest. */
const TAGGED_LIST = Buffer.concat([LIST_TAG], LIST_TAG.length + LIST_FANOUT * HASH_BYTES)

/** The hashes of adjacent blocks, 32 bytes each, from block `first` on. */
export interface HashRun {
  first: number
  hashes: Uint8Array
}

/** Returns the hash of a list, which has at most LIST_FANOUT hashes in all its pieces. */
export function hashList(pieces: readonly Uint8Array[]): Hash {
  let length = LIST_TAG.length
  for (const piece of pieces) {
    TAGGED_LIST.set(piece, length)
    length += piece.length
  }
  return blake3Hex(TAGGED_LIST.subarray(0, length))
}

/**
 * The hashes of the blocks of a file or listing, with the levels of lists above them. It never changes. A new version
 * shares the unchanged pieces, and hashes only the lists above the changed blocks.
 */
export class BlockHashes {
  static readonly NONE = new BlockHashes(0, [], undefined)

  readonly count: number
  /** The content hash. */
  readonly hash: Hash
  readonly #lists: readonly (readonly Buffer[])[]
  /** The hashes of the lists, if there are several. */
  readonly #above: BlockHashes | undefined

  private constructor(count: number, lists: readonly (readonly Buffer[])[], above: BlockHashes | undefined) {
    this.count = count
    this.#lists = lists
    this.#above = above
    if (count === 0) this.hash = blake3Hex(new Uint8Array(0))
    else this.hash = count === 1 ? this.at(0) : (above?.hash ?? hashList(lists[0]!))
  }

  static of(hashes: Uint8Array): BlockHashes {
    return BlockHashes.NONE.with(hashes.length / HASH_BYTES, [{ first: 0, hashes }])
  }

  at(index: number): Hash {
    const start = (index % PIECE_HASHES) * HASH_BYTES
    return this.#pieceOf(index)!.toString('hex', start, start + HASH_BYTES)
  }

  /** All hashes of blocks, in order and in pieces. */
  get pieces(): readonly Uint8Array[] {
    return this.#lists.flat()
  }

  /** Returns a list that peers fetch. One of level 1 has hashes of blocks. */
  list(level: number, index: number): Uint8Array | undefined {
    if (level > 1) return this.#above?.list(level - 1, index)
    const pieces = this.#lists[index]
    return pieces && Buffer.concat(pieces)
  }

  /** Returns a version with `count` blocks. The runs must not overlap, and must cover all added blocks. */
  with(count: number, runs: readonly HashRun[]): BlockHashes {
    const lists = this.#lists.slice(0, Math.ceil(count / LIST_FANOUT))
    const changed = new Map<number, Buffer[]>()
    const ownPiece = (index: number): Buffer => {
      const [list, place] = placeOf(index)
      const pieces =
        changed.get(list) ?? lists[list]?.slice(0, Math.ceil(count / PIECE_HASHES) - list * LIST_PIECES) ?? []
      changed.set(list, pieces)
      lists[list] = pieces
      const old = this.#pieceOf(index)
      if (pieces[place] === old) {
        pieces[place] = Buffer.alloc(Math.min(PIECE_HASHES, count - index + (index % PIECE_HASHES)) * HASH_BYTES)
        old?.copy(pieces[place])
      }
      return pieces[place]!
    }
    if (count > 0 && count < this.count) ownPiece(count - 1)
    let known = Math.min(count, this.count)
    for (const { first, hashes } of runs) {
      const end = first + hashes.length / HASH_BYTES
      known += Math.max(0, end - Math.max(first, this.count))
      for (let index = first; index < end;) {
        const skipped = index % PIECE_HASHES
        const next = Math.min(end, index - skipped + PIECE_HASHES)
        const part = hashes.subarray((index - first) * HASH_BYTES, (next - first) * HASH_BYTES)
        ownPiece(index).set(part, skipped * HASH_BYTES)
        index = next
      }
    }
    if (known !== count) throw new RangeError(`${known} hashes were given for ${count} blocks`)
    if (lists.length <= 1) return new BlockHashes(count, lists, undefined)
    const stale = this.#above === undefined ? lists.keys() : changed.keys()
    const above = Array.from(stale, (first) => ({ first, hashes: Buffer.from(hashList(lists[first]!), 'hex') }))
    return new BlockHashes(count, lists, (this.#above ?? BlockHashes.NONE).with(lists.length, above))
  }

  /** Yields, in order, the blocks that both have and whose hashes differ. Equal lists are skipped. */
  *differences(other: BlockHashes): Generator<number> {
    const count = Math.min(this.count, other.count)
    const lists = this.#above && other.#above ? this.#above.differences(other.#above) : [0]
    for (const list of lists) {
      const end = Math.min(count, (list + 1) * LIST_FANOUT)
      for (let first = list * LIST_FANOUT; first < end; first += PIECE_HASHES) {
        const a = this.#pieceOf(first)!
        const b = other.#pieceOf(first)!
        if (a === b || a.equals(b)) continue
        for (let place = 0; place < Math.min(PIECE_HASHES, end - first); place++) {
          if (!isSameHash(a, b, place * HASH_BYTES)) yield first + place
        }
      }
    }
  }

  #pieceOf(index: number): Buffer | undefined {
    const [list, place] = placeOf(index)
    return this.#lists[list]?.[place]
  }
}

/** Returns the list that holds a block's hash, and the piece in that list. */
function placeOf(index: number): [list: number, place: number] {
  return [Math.floor(index / LIST_FANOUT), Math.floor((index % LIST_FANOUT) / PIECE_HASHES)]
}

/** For so few bytes, a loop is faster than a call of `compare`. */
function isSameHash(a: Buffer, b: Buffer, start: number): boolean {
  for (let at = start; at < start + HASH_BYTES; at++) if (a[at] !== b[at]) return false
  return true
}
