import type { StateVersion } from '../../../engine/replication/execution/agreed-state.js'

/**
 * A read's hold on a copy of the agreed state, from `ReplicaPool` or `SnapshotLender`. `stateDir` contains `version`
 * until the lease is released.
 */
export interface Lease {
  stateDir: string
  version: StateVersion
  /** @returns false if the read has changed the files */
  release(): Promise<boolean>
  /** `release` sets this if a commit has changed the files during the read, which must then run again. */
  isOvertaken?: boolean
}
