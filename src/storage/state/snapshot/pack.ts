import fs from 'node:fs'
import type { Hash } from '../../../base/model/index.ts'
import { readAt, writeAt } from '../../../base/util/file-io.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { BLOCK_BYTES } from '../disk/limits.ts'
import { type ChunkWant, isChunk } from '../tree/chunks.ts'

/** A record begins with the chunk's hash and length. */
const HEAD_BYTES = 32 + 4
/** Reads and writes up to this size are faster without the thread pool. */
const SMALL_BYTES = 8 * 1024

/**
 * An append-only file of the chunks that a state transfer has fetched from peers, addressed by hash. An interrupted
 * transfer resumes from it. It is never synced, so each read verifies the chunk's hash.
 */
export class ChunkPack {
  readonly #fd: number
  readonly #places = new Map<Hash, number>()
  #end = 0

  private constructor(fd: number) {
    this.#fd = fd
  }

  /**
   * Opens or creates the pack, and truncates a torn last record. An unreadable pack is removed, or it would fail every
   * later copy.
   */
  static async open(file: string): Promise<ChunkPack> {
    const fd = fs.openSync(file, fs.constants.O_RDWR | fs.constants.O_CREAT, 0o600)
    const pack = new ChunkPack(fd)
    try {
      await pack.#findChunks()
      return pack
    } catch (error) {
      pack.close()
      fs.rmSync(file, { force: true })
      throw error
    }
  }

  has(hash: Hash): boolean {
    return this.#places.has(hash)
  }

  /** Adds a chunk that was checked. Several may be added at the same time. */
  async put(hash: Hash, bytes: Uint8Array): Promise<void> {
    if (this.#places.has(hash)) return
    const head = Buffer.alloc(HEAD_BYTES)
    head.write(hash, 0, 'hex')
    head.writeUInt32BE(bytes.length, 32)
    const record = Buffer.concat([head, bytes])
    const at = this.#end
    this.#end += record.length
    await writeAt(this.#fd, record, at, SMALL_BYTES)
    this.#places.set(hash, at)
  }

  /** Returns undefined if the chunk is missing or damaged. */
  async get(want: ChunkWant): Promise<Uint8Array | undefined> {
    const at = this.#places.get(want.hash)
    if (at === undefined) return undefined
    const bytes = Buffer.allocUnsafe(want.bytes)
    const done = await readAt(this.#fd, bytes, at + HEAD_BYTES, SMALL_BYTES)
    if (done === bytes.length && isChunk(want, bytes)) return bytes
    this.#places.delete(want.hash)
    return undefined
  }

  close(): void {
    fs.closeSync(this.#fd)
  }

  async #findChunks(): Promise<void> {
    const pacer = new Pacer()
    const head = Buffer.alloc(HEAD_BYTES)
    const { size } = fs.fstatSync(this.#fd)
    while (this.#end + HEAD_BYTES <= size) {
      if (fs.readSync(this.#fd, head, 0, HEAD_BYTES, this.#end) < HEAD_BYTES) break
      const length = head.readUInt32BE(32)
      if (length === 0 || length > BLOCK_BYTES || this.#end + HEAD_BYTES + length > size) break
      this.#places.set(head.toString('hex', 0, 32), this.#end)
      this.#end += HEAD_BYTES + length
      if (pacer.due()) await pacer.pause()
    }
    fs.ftruncateSync(this.#fd, this.#end)
  }
}
