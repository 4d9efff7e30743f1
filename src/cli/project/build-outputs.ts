/**
 * Keeps `hp-p2p dev` from deploying half of somebody else's build. `npm test`, `check` and `deploy` build the project
 * too, and empty and refill bin/ meanwhile. Nothing tells when such a build is over.
 *
 * So `dev` takes a build's outputs only from its own builds. While they differ from what its last build left, it waits.
 * Most often they become the same again. If they stay different, as after a change in a library beside the project, it
 * builds once more itself. Other files in bin/ are the author's, and an edit of one needs no build.
 */
import { findChanged, type Snapshot } from './fingerprint.ts'

/** Another build counts as over when nothing has changed for this long, and for twice the time of our own. */
const QUIET_MS_MIN = 1000
/** A first build may have installed packages. A wait that is too short only costs a needless build. */
const QUIET_MS_MAX = 10_000

export class BuildOutputs {
  private readonly now: () => number
  /** What the last build left. It is null for a project without a build. */
  #built: Snapshot | null = null
  #outputs: string[] = []
  #quietMs = QUIET_MS_MIN
  #seen: { files: Snapshot; sinceMs: number } | null = null

  constructor(now: () => number = () => performance.now()) {
    this.now = now
  }

  /** @param written the files that this build has written. An incremental one leaves earlier outputs alone. */
  record(files: Snapshot, written: ReadonlySet<string>, buildMs: number): void {
    this.#built = files
    this.#outputs = [...new Set([...this.#outputs, ...written])].filter((path) => files.has(path))
    this.#quietMs = Math.min(Math.max(QUIET_MS_MIN, 2 * buildMs), QUIET_MS_MAX)
    this.#seen = null
  }

  forget(): void {
    this.#built = null
    this.#outputs = []
  }

  judge(files: Snapshot): 'intact' | 'changing' | 'replaced' {
    const built = this.#built
    // A new file may be an output too.
    const isIntact =
      built === null ||
      (this.#outputs.every((path) => files.get(path) === built.get(path)) &&
        files.keys().every((path) => built.has(path)))
    if (isIntact) {
      this.#seen = null
      return 'intact'
    }
    if (this.#seen === null || findChanged(this.#seen.files, files).length > 0)
      this.#seen = { files, sinceMs: this.now() }
    return this.now() - this.#seen.sinceMs < this.#quietMs ? 'changing' : 'replaced'
  }
}
