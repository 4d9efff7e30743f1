import { causesOf } from '../base/util/thrown.js'
import { InvariantError } from '../consensus/invariants.js'
import { LedgerStoreError } from '../engine/ledger/index.js'
import { JournalError } from '../engine/replication/driver/journal.js'
import { StateError } from '../engine/state/index.js'

const VITAL = [InvariantError, JournalError, LedgerStoreError, StateError]

/**
 * Whether the error comes from consensus, the journal, the ledger store or the state. These parts report the errors of
 * their own work to `Lifecycle.fail`. This catches those that another part has received from them, and has dropped.
 */
export function isVitalError(error: Error): boolean {
  return causesOf(error).some((cause) => VITAL.some((type) => cause instanceof type))
}
