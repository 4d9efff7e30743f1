/**
 * The file operations under the consensus journal (`journal.ts`), behind an interface that tests can replace with a
 * simulated disk.
 */

import { fdatasync, writeSync } from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { syncDir } from '../../../base/util/durable-file.js'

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
export async function openJournalFile(path: string): Promise<JournalFile> {
  let handle = await open(path, 'a+', 0o600)
  await syncDir(dirname(path))
  return {
    read: () => handle.readFile(),
    // The write is synchronous, because a copy into the page cache takes microseconds and the thread pool would take
    // ten times as long.
    append: async (bytes) => writeWhole(handle.fd, bytes),
    sync: () => datasync(handle.fd),
    replace: async (bytes) => {
      const next = `${path}.new`
      // A crash may have left this file behind.
      await (await open(next, 'w', 0o600)).close()
      const old = handle
      const made = await open(next, 'a+')
      try {
        writeWhole(made.fd, bytes)
        await datasync(made.fd)
        await rename(next, path)
        await syncDir(dirname(path))
      } catch (error) {
        await made.close()
        throw error
      }
      handle = made
      await old.close()
    },
    close: () => handle.close()
  }
}

function writeWhole(fd: number, bytes: Uint8Array): void {
  for (let done = 0; done < bytes.length; ) done += writeSync(fd, bytes, done)
}
