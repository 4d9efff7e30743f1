/**
 * Takes the large responses that the http adapter's reads have left as files (src/adapters/http/response-spool.ts).
 * The program controls what lies in its folder, so nothing but a regular file is opened, and no link is followed.
 */

import { constants } from 'node:fs'
import { type FileHandle, open, readdir, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { SPOOL_BYTES_MAX, SPOOL_NAME } from '../../../../adapters/http/message.ts'
import { Counts } from '../../../../base/util/collections/index.ts'
import { SPOOL } from '../../../../contract/run/read-room.ts'
import { type FileBody, readPieces, type SpoolDisk } from '../../../integrations/spool.ts'

/** A file takes disk space until its caller has read it, however slowly. */
const HELD_BYTES_MAX = { all: 16 * SPOOL_BYTES_MAX, address: 4 * SPOOL_BYTES_MAX }

export class SpooledResponses {
  private readonly disk: SpoolDisk
  readonly #heldBy = new Counts<string>()
  #held = 0

  /** @param disk its folder holds those of all readers */
  constructor(disk: SpoolDisk) {
    this.disk = disk
  }

  /** Runs `send` with the file whose name ends the reference to a response's next part. Returns false if there is none, or no room to keep it. */
  async use(nextPart: string, address: string, send: (body: FileBody) => Promise<void>): Promise<boolean> {
    const name = SPOOL_NAME.exec(nextPart)?.[1]
    await using file = name === undefined ? null : await this.#take(name)
    if (file === null) return false
    const stats = await file.stat()
    const { size } = stats
    const isWithin =
      this.#held + size <= HELD_BYTES_MAX.all && this.#heldBy.of(address) + size <= HELD_BYTES_MAX.address
    if (!stats.isFile() || !isWithin || this.disk.spareBytes() <= 0) return false
    this.#hold(address, size)
    await send({ size, pieces: (bytes) => readPieces(file, size, bytes) }).finally(() => this.#hold(address, -size))
    return true
  }

  #hold(address: string, bytes: number): void {
    this.#held += bytes
    this.#heldBy.add(address, bytes)
  }

  async #take(name: string): Promise<FileHandle | null> {
    for (const reader of await readdir(this.disk.folder).catch(() => [])) {
      const path = join(this.disk.folder, reader, SPOOL, name)
      const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => null)
      if (file === null) continue
      // The folder is emptied after its program has ended.
      await unlink(path).catch(() => {})
      return file
    }
    return null
  }
}
