/**
 * Notices a read's writes through a shared mapping. In memory, where a small copy of the state lies, the kernel changes no
 * time of a file for a write to a page that has been read before. So these files are compared by their content:
 *
 * - Those that the server has mapped for writing, or had at the last look.
 * - GDBM databases, such as those of Python's `shelve`, which are often mapped for one request only. A small copy on a
 *   disk needs no hashes of those.
 *
 * Any other mapping leaves no trace if it is writable only in the midst of a read or of the start.
 */
import * as fs from 'node:fs'
import { hashFile, READ_QUIETLY, withFile } from '../file-blocks.js'
import { listMappedPaths, orElse } from '../machine.js'
import { journalModeOf } from '../wal.js'
import { isInMemory } from './copy-layout.js'
import type { FolderWatch } from './folder-watch.js'

/** The upper three bytes of the magic number of each variant of the format. */
const GDBM_MAGIC = 0x13579a
/** A database consists of whole blocks, so most files need not be opened. */
const GDBM_BLOCK_BYTES_MIN = 512n

function isGdbm(place: string, stats: fs.BigIntStats | undefined): boolean {
  if (!stats?.isFile() || stats.size === 0n || stats.size % GDBM_BLOCK_BYTES_MIN !== 0n) return false
  const magic = Buffer.alloc(4)
  orElse(() => withFile(place, READ_QUIETLY, (fd) => fs.readSync(fd, magic, 0, magic.length, 0)), 0)
  return magic.readUInt32LE() >>> 8 === GDBM_MAGIC
}

/** What is known of one run of the server. */
export class MappedFiles {
  readonly #prefix: string
  readonly #databases = new Set<string>()
  /** By path, at the last look. */
  #hashes = new Map<string, string | null>()

  /**
   * @param pids lists the server's processes
   * @param isIgnored tells the files whose writes do not count
   */
  constructor(
    private readonly watch: FolderWatch,
    private readonly pids: () => number[],
    private readonly isIgnored: (path: string) => boolean
  ) {
    this.#prefix = `${fs.realpathSync(watch.root)}/`
    this.#findDatabases(watch.entries.keys())
  }

  /** Call this after the scan of the start, which may have made databases, or switched the watch to events. */
  acceptStart(): void {
    this.#findDatabases(this.watch.entries.keys())
    for (const path of this.#databases) if (!this.#hashes.has(path)) this.#hashes.set(path, this.#hashOf(path))
  }

  /** Call this for the files that the adapter has changed in the copy. */
  noteReplaced(paths: string[]): void {
    for (const path of paths) this.#hashes.delete(path)
    this.#findDatabases(paths)
  }

  /** Returns the files whose content has changed since the last call, or was unknown then. The server must be quiet. */
  findSuspects(): string[] {
    const before = this.#hashes
    const paths = new Set([...this.#databases, ...this.#listMapped()])
    this.#hashes = new Map([...paths].map((path) => [path, this.#hashOf(path)]))
    return [...new Set([...before.keys(), ...paths])].filter((path) => {
      const hash = this.#hashes.get(path) ?? this.#hashOf(path)
      return hash === null || hash !== before.get(path)
    })
  }

  #hashOf(path: string): string | null {
    return hashFile(this.#prefix + path)
  }

  #findDatabases(paths: Iterable<string>): void {
    // On a disk, the first write through a new mapping changes the file's time, which a whole listing shows.
    const isBlind = this.watch.usesEvents || isInMemory(this.#prefix)
    for (const path of paths) {
      const isFound = isBlind && isGdbm(this.#prefix + path, this.watch.entries.get(path)) && !this.isIgnored(path)
      if (isFound) this.#databases.add(path)
      else this.#databases.delete(path)
    }
  }

  /** SQLite writes its databases by system calls, and its index holds no data. */
  #listMapped(): string[] {
    const isData = (place: string) => place.startsWith(this.#prefix) && !place.endsWith('-shm') && !journalModeOf(place)
    const places = listMappedPaths(this.pids(), true).filter(isData)
    return places.map((place) => place.slice(this.#prefix.length)).filter((path) => !this.isIgnored(path))
  }
}
