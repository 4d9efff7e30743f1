import * as v from 'valibot'
import { parseCursor } from '../../base/codec/events/cursor.ts'
import { decodeRecordParts, encodeRecordParts } from '../../base/codec/index.ts'
import type { History } from '../../base/model/history.ts'
import { WEBHOOKS_META } from '../../base/model/webhook.ts'
import { spellOutAmbiguous } from '../../base/util/duration.ts'
import { covers, decodeLinkRecord, type LedgerStore } from '../../storage/ledger/index.ts'
import type { Frame } from './archive.ts'
import { ArchiveError } from './errors.ts'
import { type FrameQueue, LEDGER_FRAMES } from './ledger-frames.ts'

/**
 * Makes the next chain of `frames` look as if it had been pruned up to ledger `last`. Nothing is verified here: its
 * reader proves the new base through the milestones.
 *
 * @returns the first of the skipped ledgers, if there are any
 * @throws CodecError
 */
export async function skipLedgers(frames: FrameQueue, last: number): Promise<number | undefined> {
  const genesis = await frames.take(LEDGER_FRAMES.genesis)
  let base = await frames.take(LEDGER_FRAMES.base)
  const milestones: Frame[] = []
  const linkOf = (type: number, { payload }: Frame): Frame => ({
    type,
    payload: Buffer.from(encodeRecordParts({ ...decodeRecordParts(payload), body: new Uint8Array() }))
  })
  for await (const payload of frames.takeAll(LEDGER_FRAMES.milestone))
    milestones.push({ type: LEDGER_FRAMES.milestone, payload })
  const first = base === null ? 1 : decodeLinkRecord(base.payload).header.seq + 1
  let next = await frames.take(LEDGER_FRAMES.ledger)
  for (let seq = first; seq <= last && next !== null; seq++) {
    if (base !== null && decodeRecordParts(base.payload).config.length > 0)
      milestones.push(linkOf(LEDGER_FRAMES.milestone, base))
    base = next
    next = await frames.take(LEDGER_FRAMES.ledger)
    await frames.take(LEDGER_FRAMES.outputs)
  }
  const start = [genesis, base && linkOf(LEDGER_FRAMES.base, base), ...milestones, next]
  frames.putBack(start.filter((frame) => frame !== null))
  return first <= last ? first : undefined
}

const CURSORS = v.pipe(v.string(), v.parseJson(), v.record(v.string(), v.object({ cursor: v.string() })))

/** A node may keep ledgers beyond its `history`, and nothing would bring those back. @throws ArchiveError */
export async function requireRefetchable(store: LedgerStore, history: History): Promise<void> {
  if (history === 'full') return
  const refuse = (why: string) => new ArchiveError('no-fit', `${why}: restore this backup without --quick`)
  if (spellOutAmbiguous(history) !== null) throw refuse(`"history": "${history}" is ambiguous`)
  const webhooks = v.safeParse(CURSORS, Buffer.from((await store.getMeta(WEBHOOKS_META)) ?? '{}').toString())
  const isServed = ({ cursor }: { cursor: string }): boolean => {
    const { seq = 0, timeMs } = parseCursor(cursor) ?? {}
    return seq >= store.first() || covers(history, store.tipLink().header, { seq, timeMs: timeMs ?? 0 })
  }
  if (!webhooks.success || !Object.values(webhooks.output).every(isServed))
    throw refuse('a webhook may need older ledgers than `history` covers')
}
