/**
 * Notices a read's writes through a shared mapping, which need not change the file's time. The mapped files are compared
 * by their content instead, and get a new time if that has changed. Everything else then sees an ordinary write.
 *
 * A mapping that the server makes later is found within a second. Its first write does change the time, on most systems.
 */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { listMappedPaths } from '../machine.js'
import { journalModeOf } from '../wal.js'
import { readQuietly } from './passing-writes.js'

/** Each read pays for hashing these files. */
const BYTES_MAX = 4 * 1024 * 1024
const SEARCH_EVERY_MS = 1000

function hashOf(place: string): string | undefined {
  const size = fs.statSync(place, { throwIfNoEntry: false })?.size ?? Number.POSITIVE_INFINITY
  const content = size > BYTES_MAX ? undefined : readQuietly(place)
  return content && createHash('sha256').update(content).digest('hex')
}

export class MappedFiles {
  readonly #prefix: string
  #hashes = new Map<string, string | undefined>()
  #searchedMs = 0

  /** @param pids lists the processes of one run of the server */
  constructor(
    folder: string,
    private readonly pids: () => number[]
  ) {
    this.#prefix = `${fs.realpathSync(folder)}/`
    this.#search()
  }

  /** Call this while the server is quiet. */
  stampWritten(): void {
    for (const [place, before] of this.#hashes) {
      const hash = hashOf(place)
      if (hash === before || hash === undefined) continue
      this.#hashes.set(place, hash)
      const { atime, mtimeMs } = fs.statSync(place)
      fs.utimesSync(place, atime, new Date(Math.max(Date.now(), mtimeMs + 2)))
    }
    if (performance.now() - this.#searchedMs >= SEARCH_EVERY_MS) this.#search()
  }

  /** SQLite writes its databases by system calls, and its index holds no data. */
  #search(): void {
    const isData = (place: string) => place.startsWith(this.#prefix) && !place.endsWith('-shm') && !journalModeOf(place)
    const places = listMappedPaths(this.pids()).filter(isData)
    this.#hashes = new Map(places.map((place) => [place, this.#hashes.get(place) ?? hashOf(place)]))
    this.#searchedMs = performance.now()
  }
}
