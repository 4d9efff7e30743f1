/**
 * The deduplication log, which keeps a signed batch of requests from being executed twice.
 *
 * A batch is valid until its expiry, and anybody can replay it until then. Each ledger with batches therefore adds a
 * record of their ids to this log, and no later ledger includes ("takes") a batch whose id is in it. The records form a
 * hash chain, and each ledger header links to the newest record, in its field `taken`. A node that lacks old ledgers
 * can thus fetch the records from any peer and verify them.
 *
 * Invariants:
 * - A node holds a suffix of the log without gaps. It grows forwards as ledgers close, and backwards by fetched
 *   records.
 * - A record's `untilMs` is the latest expiry in it and in all earlier records. The link to the newest missing record
 *   therefore says whether any missing batch could still be valid.
 * - Logs and segments are immutable, so the tips of successive ledgers share them.
 *
 * For example, ledger 10 takes a batch that expires at 12:05. A replay at 12:03 is found in the log, and a replay at
 * 12:06 has expired, so the record is no longer needed. protocols/requests.md has the argument.
 */

import { dedupLinkOf } from '../base/codec/dedup-record.ts'
import { REQUEST_BATCH } from '../base/codec/request-batch.ts'
import type { DedupLink, DedupRecord, Hash, Ledger, LedgerInput } from '../base/model/index.ts'
import { type Input, isBatch } from '../base/model/inputs/index.ts'

export const DEDUP_LIMITS = {
  /** Once the live records hold this many ids, ledgers take batches only as their time passes. */
  crowdedIds: 2 ** 20,
  /** Expired records stay this long, so that a user who comes back can still learn what became of a batch. */
  keptMs: REQUEST_BATCH.lifeMs,
  /** Segments are merged up to this size. A lookup asks each segment, and a merge copies two. */
  segmentIds: 2 ** 15
} as const

/** Consecutive records, oldest first, with the ledger of each id. A segment never changes, so logs can share it. */
interface Segment {
  readonly records: readonly DedupRecord[]
  readonly seqs: ReadonlyMap<Hash, number>
}

/** The end of the log that a node holds. */
export interface DedupLog {
  /** Names the newest record. Absent while no ledger has taken a batch. */
  readonly link: DedupLink | undefined
  /** Oldest first. */
  readonly segments: readonly Segment[]
}

/** A log of which only the link is known. */
export function dedupLogAt(link: DedupLink | undefined): DedupLog {
  return { link, segments: [] }
}

/** The id under which a batch is logged. Idempotent batches with the same deduplication key (`claim`) count as one. */
export const loggedIdOf = ({ id, batch }: Pick<Input<'batch'>, 'id' | 'batch'>): Hash => batch.claim ?? id

/** The record that ledger `seq` adds after `before`, or null if it has no batches. */
export function recordOf(
  before: DedupLink | undefined,
  seq: number,
  inputs: readonly LedgerInput[]
): DedupRecord | null {
  const ids: Hash[] = []
  let untilMs = before?.untilMs ?? 0
  for (const { id, batch } of inputs.filter(isBatch)) {
    ids.push(loggedIdOf({ id, batch }))
    untilMs = Math.max(untilMs, batch.expiryMs)
  }
  return ids.length === 0 ? null : { seq, untilMs, ids, ...(before && { before }) }
}

/** The link in the header of ledger `seq`. It needs no record, so a node that lacks some can still compute it. */
export function linkAfter(
  before: DedupLink | undefined,
  seq: number,
  inputs: readonly LedgerInput[]
): DedupLink | undefined {
  const record = recordOf(before, seq, inputs)
  return record === null ? before : dedupLinkOf(record)
}

/** Adds the ledger's record, and forgets records that expired long ago. */
export function advanceDedupLog(log: DedupLog, { header, inputs }: Pick<Ledger, 'header' | 'inputs'>): DedupLog {
  const record = recordOf(log.link, header.seq, inputs)
  const segments = record === null ? log.segments : withSegment(log.segments, segmentOf([record]))
  const kept = withoutExpired(segments, header.timeMs)
  return kept === log.segments && header.taken?.hash === log.link?.hash ? log : { link: header.taken, segments: kept }
}

/** Names the newest record that the log lacks. Absent if it reaches back to the first batch. */
export function findMissing({ link, segments }: DedupLog): DedupLink | undefined {
  const oldest = segments[0]?.records[0]
  return oldest === undefined ? link : oldest.before
}

/** True if the log holds every taken batch with this expiry or a later one. */
export function coversExpiry(log: DedupLog, expiryMs: number): boolean {
  return (findMissing(log)?.untilMs ?? -1) < expiryMs
}

/** True if the log holds every taken batch that the ledger after the tip could take again. */
export function knowsLiveBatches({ taken, timeMs }: { taken: DedupLog; timeMs: number }): boolean {
  return coversExpiry(taken, timeMs + 1)
}

/** True if `link` names `record`. */
export function isLinkedBy(record: DedupRecord, link: DedupLink | undefined): boolean {
  return link !== undefined && dedupLinkOf(record).hash === link.hash
}

/** Extends the log into the past. It leaves out each of `records`, newest first, that is not the missing one. */
export function extendDedupLog(log: DedupLog, records: readonly DedupRecord[]): DedupLog {
  const groups: DedupRecord[][] = []
  let missing = findMissing(log)
  let room = 0
  for (const record of records) {
    if (!isLinkedBy(record, missing)) continue
    missing = record.before
    if (record.ids.length > room) {
      groups.push([])
      room = DEDUP_LIMITS.segmentIds
    }
    groups.at(-1)?.push(record)
    room -= record.ids.length
  }
  const older = groups.reverse().map((group) => segmentOf(group.reverse()))
  return older.length === 0 ? log : { link: log.link, segments: [...older, ...log.segments] }
}

/** The ledger that took the batch, if the log holds its record. */
export function findTaken({ segments }: DedupLog, id: Hash): number | undefined {
  for (const { seqs } of segments) {
    const seq = seqs.get(id)
    if (seq !== undefined) return seq
  }
  return undefined
}

/** The records that the log holds, newest first. */
export function* recordsOf({ segments }: DedupLog): Generator<DedupRecord> {
  for (const { records } of segments.toReversed()) yield* records.toReversed()
}

/** The number of the oldest ledger whose record the log holds. */
export function firstSeqOf({ segments }: DedupLog): number | undefined {
  return segments[0]?.records[0]?.seq
}

/** True if the records that are live at `timeMs` hold too many ids. Expired records do not count, since nodes hold different ones. */
export function isCrowded({ segments }: DedupLog, timeMs: number): boolean {
  if (countIds(segments) < DEDUP_LIMITS.crowdedIds) return false
  let live = 0
  for (const { records, seqs } of segments) {
    if (firstOf(records).untilMs >= timeMs) live += seqs.size
    else for (const { untilMs, ids } of records) if (untilMs >= timeMs) live += ids.length
  }
  return live >= DEDUP_LIMITS.crowdedIds
}

function segmentOf(records: readonly DedupRecord[]): Segment {
  const seqs = new Map<Hash, number>()
  for (const { seq, ids } of records) for (const id of ids) seqs.set(id, seq)
  return { records, seqs }
}

/**
 * Appends a segment, and merges neighbours of similar size. Segments thus stay few, and an id is copied only a few
 * times.
 */
function withSegment(segments: readonly Segment[], added: Segment): readonly Segment[] {
  const last = segments.at(-1)
  if (last === undefined) return [added]
  const isLike = last.seqs.size < 2 * added.seqs.size && last.seqs.size + added.seqs.size <= DEDUP_LIMITS.segmentIds
  return isLike
    ? withSegment(segments.slice(0, -1), segmentOf([...last.records, ...added.records]))
    : [...segments, added]
}

/** Drops the oldest segments once they have been expired for `keptMs`, or immediately if they need too much memory. */
function withoutExpired(segments: readonly Segment[], timeMs: number): readonly Segment[] {
  const untilMs = segments[0]?.records.at(-1)?.untilMs ?? timeMs
  if (untilMs >= timeMs) return segments
  const isKept = untilMs >= timeMs - DEDUP_LIMITS.keptMs && countIds(segments) <= DEDUP_LIMITS.crowdedIds
  return isKept ? segments : withoutExpired(segments.slice(1), timeMs)
}

function countIds(segments: readonly Segment[]): number {
  return segments.reduce((sum, { seqs }) => sum + seqs.size, 0)
}

function firstOf(records: readonly DedupRecord[]): DedupRecord {
  return records[0] as DedupRecord
}
