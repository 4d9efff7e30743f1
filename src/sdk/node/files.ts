/**
 * `ledger.files`: the files that users have uploaded. Each is stored in the state as blocks of 1 MiB, and a JSON record
 * that exists once the upload is complete. uploads.ts fills them, and protocols/files.md has the format.
 */
import { type Files, Refusal, type UploadedFile } from './api.ts'
import { FileAnswer } from './file-answer.ts'
import { contents } from './file-content.ts'
import type { FileDisk } from './file-disk.ts'

/** Blocks let a range be read, or a piece be appended, without reading or hashing the whole file. */
const BLOCK_BYTES = 1024 * 1024

export interface StoredFile extends UploadedFile {
  hash: string
}

const pathOf = (id: string, part: number | 'json'): string => `${id.slice(0, 2)}/${id}.${part}`

export class FileStore implements Files {
  readonly #disk: FileDisk
  readonly #checkInTime: (call: string) => void

  constructor(disk: FileDisk, checkInTime: (call: string) => void) {
    this.#disk = disk
    this.#checkInTime = checkInTime
  }

  get(id: string): FileAnswer {
    this.#checkInTime('files.get')
    const file = this.find(id)
    if (file === null) throw new Refusal('there is no such file')
    const answer = Object.assign(new FileAnswer('', file), { size: file.size })
    contents.set(answer, { stored: id, hash: () => file.hash, read: (start, end) => this.#read(file, start, end) })
    return answer
  }

  delete(id: string): void {
    this.#checkInTime('files.delete')
    const file = this.find(id)
    if (file === null) return
    this.#disk.write(pathOf(id, 'json'), null)
    this.dropBlocks(id, file.size)
  }

  /** Returns null unless the file is complete. The id may be any text that a user has sent. */
  find(id: string): StoredFile | null {
    const stored = typeof id === 'string' && /^[0-9a-f]{32}$/.test(id) ? this.#disk.read(pathOf(id, 'json')) : null
    return stored === null ? null : (JSON.parse(stored.toString()) as StoredFile)
  }

  /** @param size of the blocks that the file has so far */
  append(id: string, size: number, bytes: Buffer): void {
    for (let at = 0; at < bytes.length;) {
      const index = Math.floor((size + at) / BLOCK_BYTES)
      const used = (size + at) % BLOCK_BYTES
      const piece = bytes.subarray(at, at + BLOCK_BYTES - used)
      this.#disk.write(pathOf(id, index), used === 0 ? piece : Buffer.concat([this.#block(id, index, size), piece]))
      at += piece.length
    }
  }

  complete({ hash, id, name, size, type }: StoredFile): void {
    this.#disk.write(pathOf(id, 'json'), Buffer.from(JSON.stringify({ hash, id, name, size, type })))
  }

  dropBlocks(id: string, size: number): void {
    for (let index = 0; index * BLOCK_BYTES < size; index++) this.#disk.write(pathOf(id, index), null)
  }

  #read({ id, size }: StoredFile, start: number, end: number): Buffer {
    this.#checkInTime('file.read')
    const pieces: Buffer[] = []
    for (let at = start - (start % BLOCK_BYTES); at < end; at += BLOCK_BYTES)
      pieces.push(this.#block(id, at / BLOCK_BYTES, size).subarray(Math.max(0, start - at), end - at))
    return Buffer.concat(pieces)
  }

  #block(id: string, index: number, size: number): Buffer {
    const block = this.#disk.read(pathOf(id, index))
    if (block?.length === Math.min(BLOCK_BYTES, size - index * BLOCK_BYTES)) return block
    throw new Error(`block ${index} of the file ${id} is missing, or has the wrong size`)
  }
}
