/** The webhooks' progress as the ledger store holds it. */
import * as v from 'valibot'
import { parseCursor } from '../../../base/codec/events/cursor.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { RESTORED_MS_META, WEBHOOKS_META, type WebhookStart } from '../../../base/model/webhook.ts'
import { type MetaStore, readStored, type SharedLedgers, writeStored } from '../../../storage/ledger/index.ts'
import { PROGRESS } from '../types.ts'
import { isLeftOver } from './first-ledger.ts'

export const readProgress = (store: MetaStore) => readStored(store, WEBHOOKS_META, v.record(v.string(), PROGRESS))

/** Returns 0 for a node that was never restored. Its original may have run until the first start, so that time counts. */
export async function settleRestoredMs(store: MetaStore, nowMs: number): Promise<number> {
  const stored = await readStored(store, RESTORED_MS_META, v.number())
  if (stored === 0) await writeStored(store, RESTORED_MS_META, nowMs)
  return stored === 0 ? nowMs : (stored ?? 0)
}

/** Returns the last ledger whose events a stopped node has delivered for this integration, if that is stored. */
export async function readDeliveredSeq(
  store: SharedLedgers,
  user: PublicKey,
  start?: WebhookStart
): Promise<number | undefined> {
  const progress = (await readProgress(store))?.[user]
  if (progress && start && isLeftOver(progress, start)) return undefined
  const cursor = parseCursor(progress?.cursor ?? '')
  if (cursor === null || progress?.sinceMs !== undefined) return undefined
  const { seq, timeMs, count } = cursor
  // A restore may have undone the cursor's ledger. Newer ledgers are then undelivered, whatever their numbers.
  const newer = timeMs === null ? seq + 1 : await store.firstSince(timeMs + 1)
  return Math.min(count === null ? seq : seq - 1, newer - 1)
}
