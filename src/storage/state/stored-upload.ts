/**
 * Reads an uploaded file (protocols/files.md) for a download, which may last for hours while ledgers go on.
 *
 * - It holds only the file's hashes from one agreed tree: no lease, descriptor or copy. A stalled download thus keeps
 *   no disk space, and no commit waits for it.
 * - Every byte is verified against those hashes after it is read. So neither damage, nor a later version, nor a link
 *   that the contract has put in the file's place can yield bytes that the agreed state lacked.
 */

import fs from 'node:fs'
import { blake3Hex } from '../../base/crypto/index.ts'
import { readAt } from '../../base/util/file-io.ts'
import { Mutex } from '../../base/util/mutex.ts'
import { isNotAFile, isUnreadable } from './disk/errors.ts'
import { OPEN_READ } from './disk/files.ts'
import { BLOCK_BYTES } from './disk/limits.ts'
import type { SharedState } from './store.ts'
import { blockHash, type DirNode, type FileNode, findNode, sameNode } from './tree/tree.ts'
import { FULL_PART_BYTES, isUploadPath, UPLOADS_DIR } from './tree/uploads.ts'

type Store = Pick<SharedState, 'snapshotDir' | 'stateDir' | 'writtenTree' | 'reader'>

/** All downloads together take one thread of the pool, which the ledgers' writes need too. */
const disk = new Mutex()
/** A new buffer for each read would make V8 collect its whole heap again and again. */
const spareRooms: Buffer[] = []
const SPARE_ROOMS_MAX = 4
/** A range may begin and end within a block. */
const ROOM_BYTES = FULL_PART_BYTES + 2 * BLOCK_BYTES

export class StoredUpload {
  readonly #store: Store
  readonly #stem: string
  readonly #parts: FileNode[]

  private constructor(store: Store, stem: string, parts: FileNode[]) {
    this.#store = store
    this.#stem = stem
    this.#parts = parts
  }

  /** Returns null unless the tree has a complete upload with this id and size, both of which a contract has chosen. */
  static find(store: Store, tree: DirNode, id: string, size: number): StoredUpload | null {
    const stem = `${UPLOADS_DIR}/${id.slice(0, 2)}/${id}`
    if (!isUploadPath(`${stem}.json`) || findNode(tree, `${stem}.json`)?.kind !== 'file') return null
    const parts: FileNode[] = []
    for (let at = 0; at < size; at += FULL_PART_BYTES) {
      const node = findNode(tree, `${stem}.${parts.length}`)
      if (node?.kind !== 'file' || node.size !== Math.min(FULL_PART_BYTES, size - at)) return null
      parts.push(node)
    }
    return new StoredUpload(store, stem, parts)
  }

  /**
   * Lends a range of at most 1 MiB within the file to `use`, whose result it returns. It returns null instead if the
   * bytes are deleted or damaged.
   *
   * @param use returns true if nothing refers to the bytes any more, whose memory then serves other downloads
   */
  async lend(start: number, end: number, use: (bytes: Buffer) => Promise<boolean>): Promise<boolean | null> {
    const first = start - (start % BLOCK_BYTES)
    const room = await disk.run(() => this.#read(first, end))
    if (room === null) return null
    const isDone = await use(room.subarray(start - first, end - first))
    if (isDone && spareRooms.length < SPARE_ROOMS_MAX) spareRooms.push(room)
    return isDone
  }

  /** Reads whole blocks, from `first` on. */
  async #read(first: number, end: number): Promise<Buffer | null> {
    const room = spareRooms.pop() ?? Buffer.allocUnsafeSlow(ROOM_BYTES)
    const { snapshotDir, stateDir, reader } = this.#store
    for (let at = first; at < end;) {
      const index = Math.floor(at / FULL_PART_BYTES)
      const path = `${this.#stem}.${index}`
      const node = this.#parts[index] as FileNode
      const offset = at % FULL_PART_BYTES
      const length = Math.min(node.size - offset, Math.ceil((end - at) / BLOCK_BYTES) * BLOCK_BYTES)
      const bytes = room.subarray(at - first, at - first + length)
      at += length
      // The snapshot may still lack a new upload, and the state directory one that a ledger under way deletes.
      if (sameNode(findNode(this.#store.writtenTree, path), node)) {
        if (await readVerified(`${snapshotDir}/${path}`, node, offset, bytes)) continue
        reader.suspect(path)
      }
      if (!(await readVerified(`${stateDir}/${path}`, node, offset, bytes))) return null
    }
    return room
  }
}

async function readVerified(file: string, node: FileNode, offset: number, bytes: Buffer): Promise<boolean> {
  let fd = -1
  try {
    fd = fs.openSync(file, OPEN_READ)
    if (!fs.fstatSync(fd).isFile() || (await readAt(fd, bytes, offset, BLOCK_BYTES)) < bytes.length) return false
  } catch (error) {
    if (isUnreadable(error) || isNotAFile(error)) return false
    throw error
  } finally {
    if (fd >= 0) fs.closeSync(fd)
  }
  for (let at = 0; at < bytes.length; at += BLOCK_BYTES)
    if (blake3Hex(bytes.subarray(at, at + BLOCK_BYTES)) !== blockHash(node, (offset + at) / BLOCK_BYTES)) return false
  return true
}
