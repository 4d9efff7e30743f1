/**
 * Notices a read's writes through a shared mapping, which need not change the file's time. The mapped files are compared
 * by their content instead, and get a new time if that has changed. Everything else then sees an ordinary write.
 *
 * A mapping that the server makes later is found within a second. Its first write does change the time, on most systems.
 */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { blocksBetween, READ_QUIETLY, readBlock, withFile } from '../file-blocks.js'
import { listMappedPaths } from '../machine.js'
import { journalModeOf } from '../wal.js'

const SEARCH_EVERY_MS = 1000

function hashOf(place: string): string | undefined {
  const stats = fs.statSync(place, { throwIfNoEntry: false })
  if (stats === undefined) return undefined
  const hash = createHash('sha256')
  withFile(place, READ_QUIETLY, (fd) => {
    for (const block of blocksBetween(0, stats.size)) hash.update(readBlock(fd, block))
  })
  return hash.digest('hex')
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
    for (const place of this.#hashes.keys()) this.#hashes.set(place, hashOf(place))
  }

  /** Call this while the server is quiet. @param searches nobody would see the time of a new mapping's first write */
  stampWritten(searches = false): void {
    if (searches || performance.now() - this.#searchedMs >= SEARCH_EVERY_MS) this.#search()
    for (const [place, before] of this.#hashes) {
      const hash = hashOf(place)
      if (hash === before || hash === undefined) continue
      this.#hashes.set(place, hash)
      const { atime, mtimeMs } = fs.statSync(place)
      fs.utimesSync(place, atime, new Date(Math.max(Date.now(), mtimeMs + 2)))
    }
  }

  /** SQLite writes its databases by system calls, and its index holds no data. */
  #search(): void {
    const isData = (place: string) => place.startsWith(this.#prefix) && !place.endsWith('-shm') && !journalModeOf(place)
    const places = listMappedPaths(this.pids(), true).filter(isData)
    this.#hashes = new Map(places.map((place) => [place, this.#hashes.get(place)]))
    this.#searchedMs = performance.now()
  }
}
