/**
 * The files in which a read server's start has made the copy differ from the state.
 *
 * The state cannot tell whether a read has changed such a file, so each write to it counts. But a new change time alone may
 * be a mere `chmod`, and only a hash from the end of the start can tell. A start may change a large database,
 * so those hashes are taken only from the first such doubt on, and the read that has raised it must run again.
 */
import { hashFile } from '../file-blocks.ts'
import { hasSameContentStats } from '../files.ts'
import { isInMemory, SMALL_COPY_BYTES } from './copy-layout.ts'
import type { StateCopy } from './state-copy.ts'

export class StartChanges {
  private readonly copy: StateCopy
  /** A database stands for its journal and log too. The path of a folder ends with a slash. */
  readonly paths = new Set<string>()
  /** Null if this run of the server has begun without them. */
  #hashes: Map<string, string | null> | null = null
  #needsHashes = false

  constructor(copy: StateCopy) {
    this.copy = copy
  }

  /** True if a doubt has come up that the next start will settle. */
  get lacksHashes(): boolean {
    return this.#needsHashes && this.#hashes === null
  }

  /** Call this when a start has ended. @param expectsDoubt hashes small files now, which spares that restart */
  record(paths: string[], expectsDoubt: boolean): void {
    for (const path of paths) this.paths.add(path)
    const files = [...this.paths]
      .flatMap((path) => [path, `${path}-wal`, `${path}-journal`])
      .filter((path) => this.copy.watch.entries.get(path)?.isFile())
    const bytes = files.reduce((sum, path) => sum + Number(this.copy.watch.entries.get(path)?.size), 0)
    const isHashed = this.#needsHashes || (expectsDoubt && bytes <= SMALL_COPY_BYTES)
    this.#hashes = isHashed ? new Map(files.map((path) => [path, this.#hashOf(path)])) : null
  }

  /** True if all writes to this file that await their repair have left it as the start has made it. */
  isHarmless(path: string, countsTimes: boolean): boolean {
    const [{ before, after } = {}, database] = [this.copy.writes.get(path), this.copy.databaseOf(path)]
    if (!before || !after || !this.paths.has(database ?? path)) return false
    // On a disk, storing the same bytes through a mapping moves the modification time too.
    const { mtimeNs } = countsTimes || database !== null || isInMemory(this.copy.dir) ? after : before
    if (!hasSameContentStats(before, { ...after, mtimeNs })) return false
    this.#needsHashes = true
    const hash = this.#hashes?.get(path)
    return typeof hash === 'string' && hash === this.#hashOf(path)
  }

  #hashOf(path: string): string | null {
    return hashFile(`${this.copy.dir}/${path}`)
  }
}
