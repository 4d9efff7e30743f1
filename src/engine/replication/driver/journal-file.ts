/**
 * The file operations under the consensus journal (`journal.ts`), behind an interface that tests can replace with a
 * simulated disk.
 */

import { fdatasync, writeSync } from 'node:fs'
import { type FileHandle, open, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { type FileLoss, WatchedFile } from '../../../base/system/watched-file.ts'
import { syncDir } from '../../../base/util/durable-file.ts'
import { Mutex } from '../../../base/util/mutex.ts'

export interface JournalFile {
  read(): Promise<Uint8Array>
  /** Appends at the end; not yet durable. */
  append(bytes: Uint8Array): Promise<void>
  /** Returns once all that was appended survives a power cut. */
  sync(): Promise<void>
  /** Replaces the whole file, atomically and durably. */
  replace(bytes: Uint8Array): Promise<void>
  close(): Promise<void>
}

const datasync = promisify(fdatasync)

/** Opens (or makes, readable by its owner only) the journal file at `path`. */
export async function openJournalFile(path: string): Promise<DiskJournalFile> {
  const handle = await open(path, 'a+', 0o600)
  await syncDir(dirname(path))
  return new DiskJournalFile(path, handle)
}

/**
 * Keeps the file's content in memory from the first `replace` on, which opening a journal calls. If another process
 * deletes or truncates the file, it is written again before `sync` returns. Compaction bounds that memory.
 */
export class DiskJournalFile implements JournalFile {
  readonly #path: string
  #handle: FileHandle
  #written: { file: WatchedFile; parts: Uint8Array[]; bytes: number } | undefined
  readonly #losses: FileLoss[] = []
  /** Keeps `rescue` apart from the journal's own calls. */
  readonly #mutex = new Mutex()

  constructor(path: string, handle: FileHandle) {
    this.#path = path
    this.#handle = handle
  }

  read(): Promise<Uint8Array> {
    return this.#handle.readFile()
  }

  append(bytes: Uint8Array): Promise<void> {
    return this.#mutex.run(async () => {
      // The write is synchronous, because a copy into the page cache takes microseconds and the thread pool would take
      // ten times as long.
      writeWhole(this.#handle.fd, bytes)
      if (this.#written === undefined) return
      // A small Buffer is a view of a shared pool, all of which it would keep alive.
      this.#written.parts.push(bytes.length < bytes.buffer.byteLength ? new Uint8Array(bytes) : bytes)
      this.#written.bytes += bytes.length
    })
  }

  sync(): Promise<void> {
    return this.#mutex.run(async () => {
      await datasync(this.#handle.fd)
      await this.#rewriteIfLost()
    })
  }

  replace(bytes: Uint8Array): Promise<void> {
    return this.#mutex.run(() => this.#replace(bytes))
  }

  /** Writes the file again if it is lost. Returns the losses since the last call. */
  async rescue(): Promise<FileLoss[]> {
    await this.#mutex.run(() => this.#rewriteIfLost())
    return this.#losses.splice(0)
  }

  close(): Promise<void> {
    return this.#mutex.run(() => this.#handle.close())
  }

  async #rewriteIfLost(): Promise<void> {
    if (this.#written === undefined) return
    const { file, parts, bytes } = this.#written
    const kind = file.findLoss() ?? (file.size < bytes ? 'truncated' : null)
    if (kind === null) return
    await this.#replace(Buffer.concat(parts))
    this.#losses.push({ path: this.#path, kind })
  }

  async #replace(bytes: Uint8Array): Promise<void> {
    const path = this.#path
    const next = `${path}.new`
    // A crash may have left this file behind.
    await (await open(next, 'w', 0o600)).close()
    const old = this.#handle
    const made = await open(next, 'a+')
    try {
      writeWhole(made.fd, bytes)
      await datasync(made.fd)
      await rename(next, path)
      await syncDir(dirname(path))
      this.#written = { file: new WatchedFile(path, made.fd), parts: [bytes], bytes: bytes.length }
    } catch (error) {
      await made.close()
      throw error
    }
    this.#handle = made
    await old.close()
  }
}

function writeWhole(fd: number, bytes: Uint8Array): void {
  for (let done = 0; done < bytes.length;) done += writeSync(fd, bytes, done)
}
