/** Detects changed files by polling, for the watcher of `hp-p2p dev`. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, type Stats, statSync } from 'node:fs'
import { join } from 'node:path'
import { CONTRACT_FILES_MAX } from '../../governance/programs/manifest.ts'
import { CliError } from '../errors.ts'

/** This leaves room for the folders and links of the largest program. */
const MAX_ENTRIES = 2 * CONTRACT_FILES_MAX
/** A larger file counts as changed whenever it was written. */
const MAX_HASHED_BYTES = 64 * 1024 * 1024

/** What a folder held at one moment: a text for each file, by its relative path. */
export type Snapshot = ReadonlyMap<string, string>

/** Lists the files that were added, changed or removed. */
export function findChanged(before: Snapshot, after: Snapshot): string[] {
  const removed = [...before.keys()].filter((path) => !after.has(path))
  return [...removed, ...[...after.keys()].filter((path) => before.get(path) !== after.get(path))]
}

/**
 * Takes snapshots of a folder. They compare content, so rewriting a file with the same bytes is not a change. Callers
 * poll, because change events do not arrive from the shared folders of containers and virtual machines.
 */
export class Fingerprint {
  private readonly folder: string
  private readonly isWatched: (path: string) => boolean
  /** The files that were written between the last two snapshots, also with the same bytes. */
  written = new Set<string>()
  #known = new Map<string, { stamp: string; hash: string }>()

  /** @param isWatched says whether to include a relative path; it is asked only if the parent folder is included */
  constructor(folder: string, isWatched: (path: string) => boolean) {
    this.folder = folder
    this.isWatched = isWatched
  }

  take(): Snapshot {
    const before = this.#known
    this.written = new Set()
    this.#known = new Map()
    const snapshot = new Map<string, string>()
    const visited = new Set<string>()
    const paths = ['']
    for (const path of paths) {
      if (paths.length > MAX_ENTRIES) {
        throw new CliError(
          `${this.folder} has more than ${MAX_ENTRIES} files: move the contract to a folder of its own`
        )
      }
      const place = `${this.folder}/${path}`
      // A broken link counts too, so that its removal ends the refusal.
      snapshot.set(path, 'unreadable')
      try {
        const info = statSync(place)
        if (info.isFile()) {
          const stamp = `${info.ino} ${info.size} ${info.ctimeMs}`
          const known = before.get(path)
          const hash = known?.stamp === stamp ? known.hash : hashFile(place, info)
          if (known?.stamp !== stamp) this.written.add(path)
          this.#known.set(path, { stamp, hash })
          snapshot.set(path, `${info.mode} ${hash}`)
          continue
        }
        snapshot.set(path, `${info.mode}`)
        if (!info.isDirectory() || visited.has(`${info.dev} ${info.ino}`)) continue
        visited.add(`${info.dev} ${info.ino}`)
        for (const name of readdirSync(place).sort()) if (this.isWatched(join(path, name))) paths.push(join(path, name))
      } catch {
        // An editor may be replacing this file. The next poll finds it.
      }
    }
    return snapshot
  }
}

function hashFile(path: string, { size, ctimeMs }: Stats): string {
  return size > MAX_HASHED_BYTES ? String(ctimeMs) : createHash('sha256').update(readFileSync(path)).digest('hex')
}
