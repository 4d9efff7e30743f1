import { CodecError, decodeDedupRecord, encodeDedupRecord } from '../../base/codec/index.ts'
import type { DedupRecord, LedgerHeader } from '../../base/model/index.ts'
import { DEDUP_LIMITS, type DedupLog, dedupLogAt, extendDedupLog, isLinkedBy } from '../../consensus/dedup-log.ts'
import { isDamage } from './errors.ts'
import { KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'

/** Records that are read concurrently, or written in one batch. */
const BATCH_RECORDS = 256

/**
 * The stored records of the deduplication log. A ledger's record is written with the ledger. It outlives a pruned
 * ledger, and counts only if the chain of links from a header leads to it.
 */
export class DedupRecords {
  readonly #db: LedgerDb
  readonly #exclusive: (write: () => Promise<void>) => Promise<void>

  constructor(db: LedgerDb, exclusive: (write: () => Promise<void>) => Promise<void>) {
    this.#db = db
    this.#exclusive = exclusive
  }

  /** Reads the log as it was after the ledger of `header`. It begins after the last missing or damaged record. */
  async readLog({ seq, timeMs, taken }: LedgerHeader): Promise<DedupLog> {
    const records: DedupRecord[] = []
    let link = taken
    let ids = 0
    const isWanted = (): boolean => {
      const keptMs = ids < DEDUP_LIMITS.crowdedIds ? DEDUP_LIMITS.keptMs : 0
      return link !== undefined && link.untilMs >= timeMs - keptMs
    }
    if (!isWanted()) return dedupLogAt(taken)
    for await (const record of this.#readBackFrom(seq)) {
      if (!isLinkedBy(record, link)) continue
      records.push(record)
      link = record.before
      ids += record.ids.length
      if (!isWanted()) break
    }
    return extendDedupLog(dedupLogAt(taken), records)
  }

  /** Durably stores records that came from a peer. A restart needs them to rebuild a ledger that the node is locked on. */
  async put(records: readonly DedupRecord[]): Promise<void> {
    for (let at = 0; at < records.length; at += BATCH_RECORDS) {
      const ops = records
        .slice(at, at + BATCH_RECORDS)
        .map((record): WriteOp => ({ type: 'put', key: KEYS.taken(record.seq), value: encodeDedupRecord(record) }))
      await this.#exclusive(() => this.#db.write(ops, { sync: at + BATCH_RECORDS >= records.length }))
    }
  }

  /** Drops the records of all ledgers before `seq`. */
  async dropBefore(seq: number): Promise<void> {
    for (let from = 0; ;) {
      const seqs = await this.#list({ from, to: seq - 1 })
      if (seqs.length === 0) return
      const ops = seqs.map((old): WriteOp => ({ type: 'del', key: KEYS.taken(old) }))
      await this.#exclusive(() => this.#db.write(ops, { sync: false }))
      from = (seqs.at(-1) as number) + 1
    }
  }

  async *#readBackFrom(seq: number): AsyncGenerator<DedupRecord> {
    for (let to = seq; to > 0;) {
      const seqs = await this.#list({ from: 0, to, reverse: true }).catch(ifDamaged<number[]>([]))
      const records = await Promise.all(seqs.map((each) => this.#read(each).catch(ifDamaged(null))))
      yield* records.filter((record) => record !== null)
      to = (seqs.at(-1) ?? 0) - 1
    }
  }

  async #read(seq: number): Promise<DedupRecord | null> {
    const bytes = await this.#db.get(KEYS.taken(seq))
    return bytes && decodeDedupRecord(bytes)
  }

  async #list(range: { from: number; to: number; reverse?: boolean }): Promise<number[]> {
    const seqs: number[] = []
    for await (const seq of this.#db.seqs(KEYS.allTaken, { ...range, limit: BATCH_RECORDS })) seqs.push(seq)
    return seqs
  }
}

function ifDamaged<T>(value: T): (error: unknown) => T {
  return (error) => {
    if (isDamage(error) || error instanceof CodecError) return value
    throw error
  }
}
