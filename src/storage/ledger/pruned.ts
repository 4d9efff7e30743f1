/**
 * Tells the old ledgers that a node has given up on purpose from those that it lacks. A backup is spared only for the
 * latter, so in doubt a ledger counts as lacking.
 */

import { orNull } from './errors.ts'
import { covers } from './history-window.ts'
import type { OlderRecord } from './older-record.ts'
import type { LedgerReader } from './reader.ts'

/** The ledgers before this one were pruned before `history` was raised. Those that have come back no longer count. */
export function prunedUnderEarlierHistory(store: LedgerReader, record: OlderRecord | null): number | undefined {
  return record?.prunedBefore && Math.min(record.prunedBefore, store.first())
}

/** Returns the oldest ledger that neither the node's `history` nor an earlier, shorter one has given up. */
export async function findPrunedBefore(store: LedgerReader, record: OlderRecord | null): Promise<number> {
  const first = store.first()
  if (record === null) return first
  const [base, tip] = [await orNull(store.header(first - 1)), store.tipLink().header]
  if (base !== null && !covers(record.history, tip, base)) return first
  return Math.min(first, Math.max(windowStart(record, tip.seq), prunedUnderEarlierHistory(store, record) ?? 1))
}

/** The oldest ledger that `history` may cover. */
function windowStart({ history, backupFrom = 1, restoredFrom }: OlderRecord, tipSeq: number): number {
  if (history === 'full') return 1
  if (typeof history === 'number') return tipSeq - history + 1
  // Only the missing ledgers could say where a time begins. A complete backup has begun no later.
  const wasBackupComplete = restoredFrom === undefined
  return wasBackupComplete ? backupFrom : 1
}
