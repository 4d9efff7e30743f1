import { basename } from 'node:path'
import { Fingerprint, findChanged, type Snapshot } from './fingerprint.ts'
import { VERSION_FILE } from './python.ts'

const SETTINGS = ['contract.json', VERSION_FILE]
/** These folders hold a build's results and dependencies, or the page. */
const NOT_SOURCES = ['bin', 'client', 'node_modules', 'public', 'target']
/** Editors, version control and interpreters write these beside the sources. */
const LITTER = /^[.#]|~$|\.log$|^__pycache__$/
/**
 * How often a build is repeated for files that change under it: for any file, and for one that the author edits.
 * A first build may write a lock file, so one repetition would take an edit during the second for an output.
 */
const REPEATS = { unknown: 2, edited: 4 }

/**
 * Decides when `hp-p2p dev` must rebuild a project. A build may write files beside the sources, and must not trigger
 * itself for ever. A file that changes between builds is an edit. One that changes during a build may be an edit or an
 * output, so the build is repeated. If the file keeps changing, it counts as an output.
 */
export class Sources {
  /** Without a build, only the settings are sources. */
  #hasBuild = true
  readonly #fingerprint: Fingerprint
  #last: Snapshot | null = null
  readonly #edited = new Set<string>()
  readonly #outputs = new Set<string>()
  #repeats = 0

  constructor(folder: string) {
    this.#fingerprint = new Fingerprint(
      folder,
      (path) =>
        SETTINGS.includes(path) || (this.#hasBuild && !NOT_SOURCES.includes(path) && !LITTER.test(basename(path)))
    )
  }

  /** True if a build is due. The caller then calls `expect`, and `endBuild` after any build. */
  poll(): boolean {
    const last = this.#last
    const now = this.#fingerprint.take()
    this.#last = now
    if (last === null) return true
    const changed = findChanged(last, now)
    for (const path of changed) {
      this.#edited.add(path)
      this.#outputs.delete(path)
    }
    if (changed.length > 0) this.#repeats = 0
    return changed.length > 0 || this.#repeats > 0
  }

  expect(hasBuild: boolean): void {
    if (!hasBuild) this.#repeats = 0
    if (hasBuild === this.#hasBuild) return
    this.#hasBuild = hasBuild
    this.#last = this.#fingerprint.take()
  }

  /** Returns the files that count as the build's output from now on. */
  endBuild(): string[] {
    const now = this.#fingerprint.take()
    const changed = findChanged(this.#last ?? now, now).filter((path) => !this.#outputs.has(path))
    this.#last = now
    const limit = changed.some((path) => this.#edited.has(path)) ? REPEATS.edited : REPEATS.unknown
    this.#repeats = changed.length > 0 && this.#repeats < limit ? this.#repeats + 1 : 0
    if (this.#repeats > 0) return []
    for (const path of changed) this.#outputs.add(path)
    return changed
  }
}
