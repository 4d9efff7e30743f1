/**
 * Copying a large state for the first read can take minutes. Meanwhile, sandboxed reads run directly on the store's
 * snapshot, which is its copy of the last committed state.
 *
 * This is optimistic, like a seqlock: no commit waits for a read. If the snapshot's revision has changed by the end of
 * a read, the read was overtaken. Its answer is then discarded, its program is stopped, and the caller repeats it.
 */

import { rootOf, type StateStore } from '../../../storage/state/index.ts'
import type { Lease, StateVersion } from '../../api/data.ts'

/** Each overtaken read costs a start of the program. After this many in a row, reads wait for their replica. */
const OVERTAKEN_MAX = 8

export class SnapshotLender {
  readonly #state: StateStore
  readonly #stopPrograms: (stateDir: string) => Promise<void>
  readonly #onFree: () => void
  #leases = 0
  #hasPrograms = false
  /** The snapshot's revision when the reads under way began. Reads of a later one wait, because they would share programs. */
  #revision: number | null = null
  #overtaken = 0

  constructor(state: StateStore, stopPrograms: (stateDir: string) => Promise<void>, onFree: () => void) {
    this.#state = state
    this.#stopPrograms = stopPrograms
    this.#onFree = onFree
  }

  /** Returns null unless the snapshot holds `version` and is not being written. */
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
        this.#leases--
        if (this.#leases === 0) await this.#endReads(lease.isOvertaken)
        return true
      }
    }
    return lease
  }

  /** Stops the programs that have run on the snapshot, unless a read is under way. */
  async rest(): Promise<void> {
    if (this.#leases > 0) return
    this.#overtaken = 0
    if (!this.#hasPrograms) return
    this.#hasPrograms = false
    await this.#stopPrograms(this.#state.snapshotDir)
  }

  async #endReads(isOvertaken: boolean): Promise<void> {
    this.#overtaken = isOvertaken ? this.#overtaken + 1 : 0
    // The programs may remember a mix of two states.
    if (isOvertaken) await this.#stopPrograms(this.#state.snapshotDir).catch(() => {})
    this.#revision = null
    this.#onFree()
  }
}
