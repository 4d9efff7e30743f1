/**
 * People write `"history": "6m"` for six months as readily as for six minutes. And `"3.650 days"` may stand for ten
 * years. Both have always meant the shorter time, and nodes run with that, but pruning cannot be undone. So a store does
 * not begin to prune by such a value if that would cost it days of ledgers.
 */

import type { History } from '../../base/model/history.ts'
import { DAY_MS, durationMs, spellOutAmbiguous } from '../../base/util/duration.ts'
import type { KeptLedgers } from './earlier.ts'
import { orNull } from './errors.ts'

/** A store that prunes by this value has at most this many ledgers due, however long the node was stopped among them. */
const DUE_MAX = 64

/**
 * True if the store must keep all ledgers until its operator has said what the value means. Each range without a gap is
 * judged by itself, because the days for which a node was away hold no ledgers to lose.
 *
 * @param alwaysKept the number of the newest ledgers that no history prunes
 */
export async function isInDoubt(history: History, range: KeptLedgers, alwaysKept: number): Promise<boolean> {
  const spanMs = durationMs(history)
  const first = range.first()
  if (spanMs === null || spellOutAmbiguous(history) === null || first > range.tip().seq) return false
  // A damaged ledger may be of any age.
  const firstMs = (await orNull(range.header(first)))?.timeMs ?? 0
  if (Date.now() - firstMs < spanMs + DAY_MS) return false
  if (first === 1) return true
  // The store has pruned before. If that was by this value, little was due when its last ledger closed.
  const { seq, timeMs } = range.tipLink().header
  const keepFrom = Math.min(await range.firstSince(timeMs - spanMs), seq - alwaysKept + 1)
  if (keepFrom - first <= DUE_MAX) return false
  return ((await orNull(range.header(keepFrom)))?.timeMs ?? timeMs) - firstMs >= DAY_MS
}
