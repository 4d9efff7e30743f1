/**
 * Remembers whether the ledgers before the first one are pruned, or still to come. A join from a recent base, a quick
 * restore and a raised `history` leave them to the backfill. Until they have arrived, nothing may report them as lost,
 * or the history as complete.
 */

import { dirname } from 'node:path'
import * as v from 'valibot'
import type { History } from '../../base/model/history.js'
import type { LedgerHeader } from '../../base/model/index.js'
import { durationMs, isDuration } from '../../base/util/duration.js'
import { markIncomplete } from '../../base/util/storage-format.js'
import { isDamage, orNull } from './errors.js'
import { KEYS } from './keys.js'
import type { WriteOp } from './leveldb/db.js'
import type { KeptRange } from './ranges.js'
import type { LedgerReader } from './reader.js'

const META = 'older-ledgers'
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
  /** Ledgers are 'unavailable' if no validator has them. They then count as lost, but the node keeps asking. */
  state: v.picklist(['none', 'awaited', 'unavailable'])
})
type Stored = v.InferOutput<typeof RECORD>
const UNREADABLE: Stored = { history: 'full', state: 'awaited' }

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
function isRaised(before: History, after: History): boolean {
  const sizeOf = (history: History) => (typeof history === 'number' ? history : (durationMs(history) ?? Infinity))
  return before !== 'full' && (typeof before !== typeof after || sizeOf(after) > sizeOf(before))
}

export class OlderLedgers {
  #stored: Stored | null = null

  constructor(private readonly store: LedgerReader & { putMeta(name: string, value: Uint8Array): Promise<void> }) {}

  async load(): Promise<void> {
    try {
      const bytes = await this.store.getMeta(META)
      this.#stored = bytes && v.parse(v.pipe(v.string(), v.parseJson(), RECORD), Buffer.from(bytes).toString())
    } catch (error) {
      if (!isDamage(error) && !v.isValiError(error)) throw error
      this.#stored = UNREADABLE
    }
  }

  /** The ledgers to ask peers for. If `history` is a time, the first of them is unknown, and the range begins too early. */
  get wanted(): KeptRange | null {
    if (this.#stored === null || this.#stored.state === 'none') return null
    const { history, from = 1 } = this.#stored
    const first = typeof history === 'number' ? Math.max(from, this.store.tip().seq - history + 1) : from
    const last = this.store.first() - 1
    return first <= last ? { first, last } : null
  }

  /** The wanted ledgers, unless they count as lost. */
  get awaited(): KeptRange | null {
    return this.#stored?.state === 'awaited' ? this.wanted : null
  }

  /** The oldest ledger that a quick restore has left in its backup, until all of them are here with their outputs. */
  get backupFrom(): number | undefined {
    return this.#needsBackup(this.#stored) ? this.#stored?.backupFrom : undefined
  }

  #needsBackup(stored: Stored | null): boolean {
    return stored?.backupFrom !== undefined && (stored.backupFrom < this.store.first() || stored.lacksOutputs === true)
  }

  get lacksOutputs(): boolean {
    return this.#stored?.lacksOutputs === true
  }

  get isNew(): boolean {
    return this.#stored?.isNew === true
  }

  /** Set while an older backup may have what a new one would lack. Rotation ranks backups by this number. */
  get incompleteBefore(): number | undefined {
    const isLacking = this.wanted !== null && (this.lacksOutputs || this.#prunedEarlier !== this.store.first())
    const first = isLacking ? this.store.first() : undefined
    return this.lacksOutputs ? Math.max(first ?? 1, this.#stored?.restoredFrom ?? 1) : first
  }

  /** Ledgers that have come back no longer count as pruned. */
  get #prunedEarlier(): number | undefined {
    const prunedBefore = this.#stored?.prunedBefore
    return prunedBefore && Math.min(prunedBefore, this.store.first())
  }

  /** The node does without the ledgers before this one on purpose, under its `history` or an earlier, shorter one. */
  async findPrunedBefore(): Promise<number> {
    const { store } = this
    const first = store.first()
    if (this.#stored === null) return first
    const { history } = this.#stored
    const [base, tip] = [await orNull(store.header(first - 1)), store.tipLink().header]
    if (base !== null && !covers(history, tip, base)) return first
    // Only the missing ledgers could say where a time begins. A complete backup has begun no later.
    const timeStart = this.#stored.restoredFrom === undefined ? (this.backupFrom ?? 1) : 1
    const start = typeof history === 'number' ? tip.seq - history + 1 : history === 'full' ? 1 : timeStart
    return Math.min(first, Math.max(start, this.#prunedEarlier ?? 1))
  }

  get pending(): Pending {
    const from = this.wanted === null ? this.store.first() : (this.#stored?.from ?? 1)
    const { pruningPeer, backupId, restoredFrom, lacksOutputs } = this.#stored ?? {}
    const prunedBefore = this.#prunedEarlier
    return { from, pruningPeer, backupFrom: this.backupFrom, backupId, restoredFrom, prunedBefore, lacksOutputs }
  }

  /** Begins to await the older ledgers that `history` covers. */
  async expect(history: History, pending: Pending = {}): Promise<void> {
    await this.#save(this.#expecting(history, pending))
  }

  /** Like `expect`, for the batch that opens a gap, so that no crash leaves the gap unawaited. `load` must follow. */
  expectOp(history: History, pending: Pending): WriteOp {
    return { type: 'put', key: KEYS.meta(META), value: Buffer.from(JSON.stringify(this.#expecting(history, pending))) }
  }

  #expecting(history: History, pending: Pending): Stored {
    const isNew = this.#stored?.isNew
    return { ...this.pending, from: 1, pruningPeer: undefined, ...pending, history, isNew, state: 'awaited' }
  }

  async noteOutputs(areMissing: boolean): Promise<void> {
    if (this.#stored !== null)
      await this.#save({ ...this.#stored, isNew: undefined, lacksOutputs: areMissing || undefined })
  }

  /** Call this at each start. A store of an older release has no record, so an upgrade does not count as a raise. */
  async noteSetting(history: History): Promise<void> {
    if (this.#stored !== null && isRaised(this.#stored.history, history))
      await this.expect(history, { prunedBefore: await this.findPrunedBefore() })
    else await this.#save({ state: 'none', ...this.#stored, history })
  }

  /** Ends the wait if nothing is left to fetch, and otherwise sets its state. */
  async review(state?: 'awaited' | 'unavailable'): Promise<void> {
    if (this.#stored !== null && this.#stored.state !== 'none')
      await this.#save({ ...this.#stored, ...(state && { state }) })
  }

  async #save(wish: Stored): Promise<void> {
    const { store } = this
    const { history, from = 1, backupFrom, backupId, restoredFrom, lacksOutputs } = wish
    const base = await orNull(store.header(store.first() - 1))
    const isComplete = base !== null && (base.seq < from || !covers(history, store.tipLink().header, base))
    const isNew = this.#stored === null ? store.tip().seq < store.first() || undefined : wish.isNew
    const next: Stored = isComplete
      ? { history, isNew, state: 'none', ...(lacksOutputs && { lacksOutputs, backupFrom, backupId, restoredFrom }) }
      : { ...wish, isNew }
    // What has arrived is on disk already, so the mark may go first. After a crash, the record then leads here again.
    if (backupFrom !== undefined || isComplete) await markIncomplete(dirname(store.path), this.#needsBackup(next))
    const text = JSON.stringify(next)
    if (text !== JSON.stringify(this.#stored)) await store.putMeta(META, Buffer.from(text))
    this.#stored = next
  }
}
