/**
 * A node that returns after all its peers have pruned its next ledger goes on behind a gap. The ledgers that it had
 * until then may be the network's last copy, so they stay in the database as an "earlier range", until the node's own
 * `history` prunes them.
 *
 * The running node relies on a chain without gaps, so the store's own queries do not show these ledgers. An operator's
 * commands and the backfill read each range through a reader of its own, to which it looks like a whole chain that ends
 * at the gap.
 */

import type { DedupRecords } from './dedup-records.ts'
import { orNull } from './errors.ts'
import type { LedgerDb } from './leveldb/db.ts'
import type { KeptRange } from './ranges.ts'
import { LedgerReader } from './reader.ts'
import type { LedgerTable } from './records.ts'
import type { Chain } from './start.ts'

export interface Owner {
  readonly taken: Pick<DedupRecords, 'readLog'>
  pin(): Promise<Disposable>
}

/** The store itself, or one of its earlier ranges. */
export type KeptLedgers = LedgerReader & Owner

export class EarlierLedgers extends LedgerReader implements Owner {
  readonly taken: Pick<DedupRecords, 'readLog'>
  readonly pin: Owner['pin']

  private constructor(db: LedgerDb, table: LedgerTable, store: KeptLedgers, chain: Chain) {
    super(db, table, store.recoveries)
    this.chain = chain
    this.taken = store.taken
    this.pin = () => store.pin()
  }

  /** Damage at the end of the range shortens the reader's chain, so that the other ledgers can still be read. */
  static async open(db: LedgerDb, table: LedgerTable, store: KeptLedgers, chain: Chain, range: KeptRange) {
    let tip = null
    for (let seq = range.last; tip === null && seq >= range.first; seq--) tip = await orNull(table.entry(seq))
    // Pruning may go on while the range is read.
    const own = {
      ...chain,
      tip: tip ?? chain.genesisLedger,
      get first() {
        return range.first
      }
    }
    return new EarlierLedgers(db, table, store, own)
  }
}
