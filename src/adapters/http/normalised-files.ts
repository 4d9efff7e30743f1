/**
 * Tells the node's changes of the state from a server's late writes. Between ledgers, the node resets the owner's
 * permissions and replaces each hard link by a copy (src/storage/state/scan/scanner.ts). That moves the change times by which
 * the adapter finds writes, as for each of git's read-only objects.
 *
 * So a ledger's end notes the entries that the node is going to touch. Only those are excused, and only while their content
 * stays the same.
 */
import { type BigIntStats, lstatSync, readdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { hashFile } from '../file-blocks.ts'
import type { Entries } from '../files.ts'
import { orElse } from '../machine.ts'

/** Returns a text that a write changes, and the node's work does not. */
type Fingerprint = (place: string) => string | null

const byNames: Fingerprint = (place) => readdirSync(place).sort().join('/')

const byTime: Fingerprint = (place) => {
  const { ino, size, mtimeNs } = lstatSync(place, { bigint: true })
  return `${ino} ${size} ${mtimeNs}`
}

const byContent: Fingerprint = (place) => (lstatSync(place).isFile() ? hashFile(place) : '')

const hasOtherMode = (stats: BigIntStats): boolean =>
  stats.isDirectory() ? (stats.mode & 0o7700n) !== 0o700n : stats.isFile() && (stats.mode & 0o7600n) !== 0o600n

export class NormalisedFiles {
  private readonly stateDir: string
  #expected: { path: string; fingerprint: Fingerprint; before: string | null }[] = []

  constructor(stateDir: string) {
    this.stateDir = stateDir
  }

  /** @param entries the state at the end of a ledger, if that may have written */
  expect(entries: Entries = new Map()): void {
    const found = new Map<string, Fingerprint>()
    for (const [path, stats] of entries) {
      if (stats.nlink > 1n && stats.isFile()) found.set(path, byContent).set(`${dirname(path)}/`, byNames)
      else if (hasOtherMode(stats)) found.set(stats.isDirectory() ? `${path || '.'}/` : path, byTime)
    }
    this.#expected = Array.from(found, ([path, fingerprint]) => ({
      path,
      fingerprint,
      before: this.#take(fingerprint, path)
    }))
  }

  /** Lists the expected entries that the server has left alone. Folders end with a slash. */
  listUnwritten(): Set<string> {
    const same = this.#expected.filter(
      ({ path, fingerprint, before }) => before !== null && before === this.#take(fingerprint, path)
    )
    return new Set(same.map(({ path }) => path))
  }

  #take(fingerprint: Fingerprint, path: string): string | null {
    return orElse(() => fingerprint(`${this.stateDir}/${path}`), null)
  }
}
