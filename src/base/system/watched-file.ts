/**
 * Notices that another process has deleted, replaced or truncated a file that this one appends to. Writes and syncs of
 * such a file still succeed, so the loss would otherwise show only at the next start.
 *
 * The size alone does not reveal a truncation, because the writer goes on at its old offset and leaves a hole. Each
 * check therefore remembers the file's last bytes, and the next one reads them again.
 */

import fs from 'node:fs'
import { dirname } from 'node:path'
import { NodeError } from '../util/node-error.ts'

export type LossKind = 'deleted' | 'replaced' | 'truncated'

/** A file that was lost, and whose data is safe again. */
export interface FileLoss {
  path: string
  kind: LossKind
}

const SAMPLE_BYTES = 64
const ZEROS = Buffer.alloc(SAMPLE_BYTES)
const scratch = Buffer.alloc(SAMPLE_BYTES)

const statOf = (path: string) => fs.statSync(path, { bigint: true, throwIfNoEntry: false })

export class WatchedFile {
  readonly path: string
  readonly fd: number
  /** The size at the last check. */
  size = 0
  readonly #inode: bigint
  readonly #folderInode: bigint | undefined
  readonly #sample = Buffer.alloc(SAMPLE_BYTES)
  #sampleAt = 0
  #sampleBytes = 0
  #isTruncated = false

  /** @param fd readable. The caller keeps it open, so that no other file gets its inode. */
  constructor(path: string, fd: number) {
    this.path = path
    this.fd = fd
    const { ino, size } = fs.fstatSync(fd, { bigint: true })
    this.#inode = ino
    this.#folderInode = statOf(dirname(path))?.ino
    this.#advance(Number(size))
  }

  /** @throws NodeError if the file's folder is gone too. Whatever has its path now is not this node's to write to. */
  findLoss(): LossKind | null {
    const named = statOf(this.path)
    const isInPlace = named?.ino === this.#inode
    const { size, nlink } = isInPlace ? named : fs.fstatSync(this.fd, { bigint: true })
    this.#isTruncated ||= size < this.size || !this.#hasSample()
    this.#advance(Number(size))
    if (!isInPlace && statOf(dirname(this.path))?.ino !== this.#folderInode) {
      // A file that has moved with its folder has lost nothing.
      if (nlink > 0) return null
      throw new NodeError(
        `${dirname(this.path)} was deleted while the node ran: see "Deleted files" in docs/recovery.md`
      )
    }
    if (this.#isTruncated) return 'truncated'
    if (isInPlace) return null
    return named === undefined ? 'deleted' : 'replaced'
  }

  /** The owner's own truncation, which is no loss. */
  truncate(size: number): void {
    this.#isTruncated ||= !this.#hasSample()
    fs.ftruncateSync(this.fd, size)
    this.size = 0
    this.#sampleBytes = 0
    this.#advance(size)
  }

  #hasSample(): boolean {
    const count = fs.readSync(this.fd, scratch, 0, this.#sampleBytes, this.#sampleAt)
    return scratch.compare(this.#sample, 0, this.#sampleBytes, 0, count) === 0
  }

  #advance(size: number): void {
    if (size <= this.size) return
    // Zeros look like a hole. A record that ends in them is sampled at its start.
    if (!this.#takeSample(Math.max(0, size - SAMPLE_BYTES))) this.#takeSample(this.size)
    this.size = size
  }

  #takeSample(at: number): boolean {
    const count = fs.readSync(this.fd, scratch, 0, SAMPLE_BYTES, at)
    if (scratch.compare(ZEROS, 0, count, 0, count) === 0) return false
    this.#sampleBytes = scratch.copy(this.#sample, 0, 0, count)
    this.#sampleAt = at
    return true
  }
}
