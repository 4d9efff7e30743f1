/** Stores, verifies and shows the chain of closed ledgers. */
export { checkCertificateSignatures } from './certificate.js'
export { checkBody, checkClosedLedger, checkClosing, checkLedgerLink, type LedgerLink } from './check.js'
export type { KeptLedgers } from './earlier.js'
export { isDamage, LedgerStoreError, type LedgerStoreErrorCode, orNull } from './errors.js'
export { ATTEMPTS_MAX, type Executions } from './executions.js'
export { decodeLinkRecord, encodeLinkRecord, type LedgerEntry, LINK_RECORD_BYTES } from './link-record.js'
export { describeRanges, type KeptRange } from './ranges.js'
export type { StoredLedger } from './reader.js'
export { type AcceptedRecoveries, buildRecovery, type RecoveredResult, type Recovery } from './recovery.js'
export type { Start } from './start-from.js'
export {
  KEPT_FOR_OTHERS,
  KEPT_MIN,
  type LedgerStore,
  type LedgerStoreOptions,
  RECENT_LEDGERS,
  type SharedLedgers
} from './store.js'
export { TrustChain } from './trust.js'
export { type LedgerProblem, type VerifyOptions, type VerifyReport, verifyChain, verifyKept } from './verify.js'
export { type LedgerSummary, type LedgerView, summary, view } from './views.js'
export type { ClosedLedger } from './writing.js'
