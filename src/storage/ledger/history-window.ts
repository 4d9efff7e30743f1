/** Which ledgers the setting `history` keeps: all ('full'), a number of the newest, or those of a recent time. */

import type { History } from '../../base/model/history.ts'
import type { LedgerHeader } from '../../base/model/index.ts'
import { durationMs } from '../../base/util/duration.ts'

/** True if a node with this `history` and this tip keeps the ledger. */
export function covers(
  history: History,
  tip: LedgerHeader,
  { seq, timeMs }: Pick<LedgerHeader, 'seq' | 'timeMs'>
): boolean {
  if (typeof history === 'number') return seq > tip.seq - history
  return timeMs >= Math.min(tip.timeMs, Date.now()) - (durationMs(history) ?? Number.POSITIVE_INFINITY)
}

/** A number and a time cannot be compared, so a change between them counts as a raise. */
export function isRaised(before: History, after: History): boolean {
  const sizeOf = (history: History) => (typeof history === 'number' ? history : (durationMs(history) ?? Infinity))
  return before !== 'full' && (typeof before !== typeof after || sizeOf(after) > sizeOf(before))
}
