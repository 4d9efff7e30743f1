/** Stores, verifies and shows the chain of closed ledgers. */

export { BLOCK_LEDGERS, blockEndOf, blockOf, type Hole, outputsAgreedBy, spanOf } from './activity.js'
export { checkCertificateSignatures } from './certificate.js'
export { checkBody, checkClosedLedger, checkClosing, checkLedgerLink, type LedgerLink } from './check.js'
export { ConfigDates, fullNetworkIdOf, quorumRuleOf } from './config-dates.js'
export type { KeptLedgers } from './earlier.js'
export { isDamage, LedgerStoreError, type LedgerStoreErrorCode, orNull } from './errors.js'
export { ATTEMPTS_MAX, type Executions } from './executions.js'
export { genesisFileOf } from './genesis-file.js'
export { covers } from './history-window.js'
export { decodeLinkRecord, encodeLinkRecord, type LedgerEntry, LINK_RECORD_BYTES } from './link-record.js'
export { PENDING, type Pending } from './older-record.js'
export { proveRun } from './prepend.js'
export { countLedgers, describeRanges, type KeptRange, subtractRanges } from './ranges.js'
export { readConfig, readTip, readToExecute } from './read-chain.js'
export { FEW_TO_SCAN, type StoredLedger } from './reader.js'
export { type AcceptedRecoveries, buildRecovery, type RecoveredResult, type Recovery } from './recovery.js'
export { RESTORED_META } from './restored.js'
export { followVotes, inRuns, type PreparedRun, RUN, verifyAhead, votesOf } from './runs.js'
export type { Outcome } from './scan.js'
export { visitBusy } from './search.js'
export type { Start } from './start-from.js'
export {
  KEPT_FOR_OTHERS,
  KEPT_MIN,
  type LedgerStore,
  type LedgerStoreOptions,
  RECENT_LEDGERS,
  type SharedLedgers
} from './store.js'
export { type MetaStore, readStored, writeStored } from './stored-json.js'
export { TrustChain } from './trust.js'
export { type LedgerProblem, type VerifyOptions, type VerifyReport, verifyChain, verifyKept } from './verify.js'
export { type LedgerSummary, type LedgerView, summaries, summary, view } from './views.js'
export type { ClosedLedger } from './writing.js'
