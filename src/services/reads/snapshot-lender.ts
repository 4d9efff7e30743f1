import type { StateVersion } from '../../replication/execution/agreed-state.js'
import { rootOf, type StateStore } from '../../state/index.js'
import type { Lease } from './lease.js'

/** Each overtaken read costs a start of the program. After this many in a row, reads wait for their replica. */
const OVERTAKEN_MAX = 8

/**
 * Lends the store's snapshot to reads that cannot write, while their first replica is being copied. No commit waits for
 * such a read. If one changes the snapshot meanwhile, the read does not count, and its program is ended.
 */
export class SnapshotLender {
  readonly #state: StateStore
  readonly #endPrograms: (stateDir: string) => Promise<void>
  readonly #onFree: () => void
  #leases = 0
  #hasPrograms = false
  /** The snapshot's revision when the reads under way began. Reads of a later one wait, because they would share programs. */
  #revision: number | null = null
  #overtaken = 0

  constructor(state: StateStore, endPrograms: (stateDir: string) => Promise<void>, onFree: () => void) {
    this.#state = state
    this.#endPrograms = endPrograms
    this.#onFree = onFree
  }

  /** Returns null unless the snapshot holds `version` and stands still. */
  lend(version: StateVersion): Lease | null {
    const state = this.#state
    const revision = state.snapshotRevision
    if (revision === null || state.committedRoot !== version.root) return null
    if ((this.#revision ?? revision) !== revision || this.#overtaken >= OVERTAKEN_MAX) return null
    if (rootOf(state.writtenTree) !== version.root) {
      // After a failure the reads wait for their replica.
      state.writeBack().then(this.#onFree, () => {})
      return null
    }
    this.#revision = revision
    this.#leases++
    this.#hasPrograms = true
    const lease: Lease = {
      stateDir: state.snapshotDir,
      version,
      release: async () => {
        lease.isOvertaken = state.snapshotRevision !== revision
        if (--this.#leases === 0) await this.#endReads(lease.isOvertaken)
        return true
      }
    }
    return lease
  }

  /** Ends the programs that have run on the snapshot, unless a read is under way. */
  async rest(): Promise<void> {
    if (this.#leases > 0) return
    this.#overtaken = 0
    if (!this.#hasPrograms) return
    this.#hasPrograms = false
    await this.#endPrograms(this.#state.snapshotDir)
  }

  async #endReads(isOvertaken: boolean): Promise<void> {
    this.#overtaken = isOvertaken ? this.#overtaken + 1 : 0
    // The programs may remember a mix of two states.
    if (isOvertaken) await this.#endPrograms(this.#state.snapshotDir).catch(() => {})
    this.#revision = null
    this.#onFree()
  }
}
