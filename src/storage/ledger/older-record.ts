/** The stored record of what a node lacks before its first ledger. older.ts explains its states. */

import * as v from 'valibot'
import type { History } from '../../base/model/history.ts'
import { isDuration } from '../../base/util/duration.ts'
import { isDamage } from './errors.ts'
import type { LedgerReader } from './reader.ts'

export const META = 'older-ledgers'
/** What is still to come. A backup passes this on to the restored node. */
export const PENDING = v.object({
  /** No older ledger is known to exist anywhere. The default is 1. */
  from: v.optional(v.number()),
  /** The peer that has offered them prunes, so the oldest may expire before they are fetched. */
  pruningPeer: v.optional(v.string()),
  /** A backup has the ledgers from this one on, so they are not lost even if no peer has them. */
  backupFrom: v.optional(v.number()),
  /** The id of that backup, if it is complete. */
  backupId: v.optional(v.string()),
  /** A quick restore from an incomplete backup has begun with this ledger. That backup may have the missing outputs. */
  restoredFrom: v.optional(v.number()),
  /** The ledgers before this one were pruned on purpose, before `history` was raised. */
  prunedBefore: v.optional(v.number()),
  /** Some ledgers have come without their outputs. */
  lacksOutputs: v.optional(v.literal(true))
})
export type Pending = v.InferOutput<typeof PENDING>

const RECORD = v.object({
  ...PENDING.entries,
  /** The node's `history` at its last start. */
  history: v.custom<History>((value) => value === 'full' || Number.isSafeInteger(value) || isDuration(value)),
  /** The store began empty, and its node has neither caught up nor found outputs to be missing. */
  isNew: v.optional(v.literal(true)),
  state: v.picklist(['none', 'awaited', 'unavailable'])
})
export type OlderRecord = v.InferOutput<typeof RECORD>

/** A damaged record must not make the history look complete, so everything counts as awaited. */
const UNREADABLE: OlderRecord = { history: 'full', state: 'awaited' }

export const encodeRecord = (record: OlderRecord): Buffer => Buffer.from(JSON.stringify(record))

/** Returns null for a new store, and for one of a release that kept no record. */
export async function readRecord(store: LedgerReader): Promise<OlderRecord | null> {
  try {
    const bytes = await store.getMeta(META)
    return bytes && v.parse(v.pipe(v.string(), v.parseJson(), RECORD), Buffer.from(bytes).toString())
  } catch (error) {
    if (!isDamage(error) && !v.isValiError(error)) throw error
    return UNREADABLE
  }
}
