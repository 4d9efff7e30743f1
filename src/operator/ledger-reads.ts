/** Reads stored ledgers for the admin API and for programs that embed a node, and explains why a ledger is missing. */

import { AdminError, type LedgerRef } from '../admin/index.js'
import { describeSpan } from '../base/duration.js'
import { type LedgerStore, type LedgerSummary, type LedgerView, orNull, summary, view } from '../ledger/index.js'

/**
 * Returns null if the latest ledger is requested and the node has no complete ledger yet.
 *
 * @throws AdminError 'not-found' with the reason why any other ledger is missing
 */
export async function showLedger(store: LedgerStore, ref: LedgerRef): Promise<LedgerView | null> {
  const found = await view(store, ref === 'latest' ? store.tip().seq : ref)
  if (found !== null || ref === 'latest') return found
  const [first, last] = [store.first(), store.tip().seq]
  const kept = first > last ? 'none is kept in full here yet' : `ledgers ${first} to ${last} are kept here`
  // The hash of a pruned ledger is known only if that ledger changed the config.
  const seq = typeof ref === 'number' ? ref : await store.seqOf(ref)
  if (seq !== null && seq < first) {
    const oldest = await orNull(store.header(first))
    const span = oldest === null ? '' : `, which cover ${describeSpan(store.tipLink().header.timeMs - oldest.timeMs)}`
    throw new AdminError('not-found', `ledger ${ref} is no longer kept, see \`history\` in hp.cfg: ${kept}${span}`)
  }
  throw new AdminError('not-found', `there is no ledger ${ref}: ${kept}`)
}

/** At most `count` kept ledgers from `from` upwards; those that are no longer kept are left out. */
export async function listLedgers(store: LedgerStore, from: number, count: number): Promise<LedgerSummary[]> {
  const rows: LedgerSummary[] = []
  for (let seq = from; rows.length < count && seq <= store.tip().seq; seq++) {
    if (seq > 0 && seq < store.first()) seq = store.first()
    const row = await summary(store, seq)
    if (row !== null) rows.push(row)
  }
  return rows
}
