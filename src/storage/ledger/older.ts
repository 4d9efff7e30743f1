/**
 * Remembers whether the ledgers before the first one are pruned, or still to come. A join from a recent base, a quick
 * restore and a raised `history` leave them to the backfill. Until they have arrived, nothing may report them as lost,
 * or the history as complete.
 *
 *     1 ... pruned (pruned.ts) ... | ... wanted ... | first() ... in the store ... tip()
 *
 * Three things change independently. One record holds them, and older-record.ts explains its fields.
 *
 * The ledgers (`state`):
 * - none: nothing is left to fetch. Any save enters this state once the store reaches back to `from`, or as far as
 *   `history` covers. A store without a record behaves the same.
 * - awaited: the backfill fetches them, and readers are told "not yet". Entered by `expect`, by a raised `history`,
 *   and from 'unavailable' when some arrive after all.
 * - unavailable: no validator has them. They count as lost, but the node keeps asking. Entered by `review`.
 *
 * Their outputs, which `noteOutputs` moves on:
 * - unchecked (`isNew`): the store began empty, and its node has not caught up yet.
 * - lacking (`lacksOutputs`): some ledgers have come without them. This can outlast the wait for the ledgers.
 * - settled (neither flag): none are awaited.
 *
 * The backup of a quick restore:
 * - needed (`backupFrom`): it has ledgers or outputs that are not here yet. The store's format file is marked as
 *   incomplete meanwhile.
 * - not needed: they have all arrived, or there was no such restore.
 */

import type { History } from '../../base/model/history.ts'
import { orNull } from './errors.ts'
import { covers, isRaised } from './history-window.ts'
import { KEYS } from './keys.ts'
import type { WriteOp } from './leveldb/db.ts'
import { encodeRecord, META, type OlderRecord, type Pending, readRecord } from './older-record.ts'
import { findPrunedBefore, prunedUnderEarlierHistory } from './pruned.ts'
import type { KeptRange } from './ranges.ts'
import type { LedgerReader } from './reader.ts'

export class OlderLedgers {
  private readonly store: LedgerReader & { putMeta(name: string, value: Uint8Array): Promise<void> }
  #stored: OlderRecord | null = null

  constructor(store: LedgerReader & { putMeta(name: string, value: Uint8Array): Promise<void> }) {
    this.store = store
  }

  async load(): Promise<void> {
    this.#stored = await readRecord(this.store)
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
    const backupFrom = this.#stored?.backupFrom
    return backupFrom !== undefined && (backupFrom < this.store.first() || this.lacksOutputs) ? backupFrom : undefined
  }

  get lacksOutputs(): boolean {
    return this.#stored?.lacksOutputs === true
  }

  get isNew(): boolean {
    return this.#stored?.isNew === true
  }

  /** Set while an older backup may have what a new one would lack. Rotation ranks backups by this number. */
  get incompleteBefore(): number | undefined {
    const first = this.store.first()
    const lacksLedgers = this.wanted !== null
    if (this.lacksOutputs) return Math.max(lacksLedgers ? first : 1, this.#stored?.restoredFrom ?? 1)
    const werePrunedOnPurpose = prunedUnderEarlierHistory(this.store, this.#stored) === first
    return lacksLedgers && !werePrunedOnPurpose ? first : undefined
  }

  /** The node does without the ledgers before this one on purpose. */
  findPrunedBefore(): Promise<number> {
    return findPrunedBefore(this.store, this.#stored && { ...this.#stored, backupFrom: this.backupFrom })
  }

  /** What is still to come as of now, for a backup or a new wait. */
  get pending(): Pending {
    const from = this.wanted === null ? this.store.first() : (this.#stored?.from ?? 1)
    const { pruningPeer, backupId, restoredFrom, lacksOutputs } = this.#stored ?? {}
    const prunedBefore = prunedUnderEarlierHistory(this.store, this.#stored)
    return { from, pruningPeer, backupFrom: this.backupFrom, backupId, restoredFrom, prunedBefore, lacksOutputs }
  }

  /** Begins to await the older ledgers that `history` covers. */
  async expect(history: History, pending: Pending = {}): Promise<void> {
    await this.#save(this.#expecting(history, pending))
  }

  /** Like `expect`, for the batch that opens a gap, so that no crash leaves the gap unawaited. `load` must follow. */
  expectOp(history: History, pending: Pending): WriteOp {
    return { type: 'put', key: KEYS.meta(META), value: encodeRecord(this.#expecting(history, pending)) }
  }

  #expecting(history: History, pending: Pending): OlderRecord {
    // A new wait keeps what is known of a backup and of pruning, but not what a peer has said about the last wait.
    const kept = { ...this.pending, from: 1, pruningPeer: undefined }
    return { ...kept, ...pending, history, isNew: this.#stored?.isNew, state: 'awaited' }
  }

  /** Moves the outputs to the state "lacking" or "settled". */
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

  /** Stores the record, or the state 'none' if no ledger is left to fetch. */
  async #save(record: OlderRecord): Promise<void> {
    const { store } = this
    const { history, from = 1 } = record
    const newestMissing = await orNull(store.header(store.first() - 1))
    const isComplete =
      newestMissing !== null && (newestMissing.seq < from || !covers(history, store.tipLink().header, newestMissing))
    const isEmpty = store.tip().seq < store.first()
    const isNew = this.#stored === null ? isEmpty || undefined : record.isNew
    const next = isComplete ? endWait({ ...record, isNew }) : { ...record, isNew }
    const bytes = encodeRecord(next)
    if (this.#stored === null || !bytes.equals(encodeRecord(this.#stored))) await store.putMeta(META, bytes)
    this.#stored = next
  }
}

/** The backup is remembered only while it may still supply outputs. */
function endWait({ history, isNew, lacksOutputs, backupFrom, backupId, restoredFrom }: OlderRecord): OlderRecord {
  return { history, isNew, state: 'none', ...(lacksOutputs && { lacksOutputs, backupFrom, backupId, restoredFrom }) }
}
