/**
 * Remembers across restarts what this node has done with each ledger. The records serve three purposes:
 *
 * - Attempts are counted before the contract runs, so that an input which kills the node cannot do so for ever.
 * - The result and the outputs are stored, so that a restarted validator proposes the result that it has already
 *   signed.
 * - The answered users are noted, so that nobody gets an answer twice.
 *
 * A sync for each of these steps would slow every ledger. Most writes therefore ride on the batch that appends the next
 * ledger, and an unsynced result is copied into the consensus journal before it is signed. protocols/storage.md,
 * "Execution records", has the argument.
 */

import {
  decodeOutputList,
  EMPTY_OUTPUTS_ROOT,
  encodeOutputList,
  hasWork,
  outputsRootOf
} from '../../base/codec/index.ts'
import type { AgreedResult, Hash, PublicKey, UserOutput } from '../../base/model/index.ts'
import type { LedgerLink } from './check.ts'
import { orNull } from './errors.ts'
import {
  decodeExecutionRecord,
  type ExecutionRecord,
  encodeExecutionRecord,
  type RecordedResult
} from './execution-record.ts'
import { KEYS } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'
import type { LedgerReader } from './reader.ts'
import type { LedgerTable } from './records.ts'
import { setAsideValues } from './set-aside-values.ts'

/** An execution during which its node died this often has failed. Otherwise one input could keep all nodes down for ever. */
export const ATTEMPTS_MAX = 3
/** Only the first attempts after a start are synced: an execution that took the machine down is repeated among them. */
const SYNCED_ATTEMPTS = 8
/** Larger outputs get a sync of their own, which then costs less than writing them two more times. */
const UNSYNCED_OUTPUT_BYTES_MAX = 16 * 1024

/** A result as the store holds it: the record, and the outputs unless there are none. */
export interface ResultCopy {
  record: Uint8Array
  outputs: Uint8Array
}

/** Runs `write` after all earlier writes of the store. */
type Exclusive = <T>(write: () => Promise<T>) => Promise<T>

/**
 * The execution records of a ledger store, one for each ledger that was executed or answered here.
 *
 * Outputs are written with the result. The batch that appends the next ledger deletes them unless that ledger
 * agrees on them. Therefore all stored outputs below the tip are agreed.
 *
 * That batch also carries what would otherwise cost two writes of their own: who was sent the last answer, and the first
 * attempt of the new ledger.
 */
export class Executions {
  readonly #db: LedgerDb
  readonly #table: LedgerTable
  readonly #ledgers: LedgerReader
  readonly #exclusive: Exclusive
  /** These two fields spare the usual ledger every read: the record written last, and the highest ledger with a record. */
  #cached: { seq: number; record: ExecutionRecord } | null = null
  #highestSeq = 0
  /** The root of the stored outputs of the tip; null without any. */
  #tipOutputs: Hash | 'damaged' | null = null
  #attemptsBegun = 0
  /** True while the cached record waits for the next write. */
  #isUnwritten = false
  /** The ledger whose first attempt was counted with its append, until that attempt begins. */
  #countedAhead: { seq: number; hash: Hash } | null = null
  /** The tip's result while no sync of this store covers it, with the newest state of its record. */
  #unsynced: { seq: number; record: ExecutionRecord; copy: ResultCopy } | null = null

  constructor(db: LedgerDb, table: LedgerTable, ledgers: LedgerReader, exclusive: Exclusive) {
    this.#db = db
    this.#table = table
    this.#ledgers = ledgers
    this.#exclusive = exclusive
  }

  /** The store calls this once, when it has found its tip. */
  async load(tipSeq: number): Promise<void> {
    this.#highestSeq = (await orNull(this.#findHighestSeq())) ?? Number.POSITIVE_INFINITY
    if ((await orNull(this.#db.has(KEYS.outputs(tipSeq)))) === false) return
    const outputs = await orNull(this.#table.outputs(tipSeq))
    this.#tipOutputs = outputs === null ? 'damaged' : outputsRootOf(outputs)
  }

  /** True while the stored outputs of the tip cannot be read. */
  get hasDamagedOutputs(): boolean {
    return this.#tipOutputs === 'damaged'
  }

  /** The result of the last ledger, if a power cut could still take it. It must be durable before it is signed. */
  get unsynced(): ResultCopy | null {
    return this.#unsynced?.copy ?? null
  }

  /** Sets aside the stored outputs of ledger `seq` if `ops` change them. By default they are about to be deleted. */
  async setAsideOutputs(seq: number, ops: WriteOp[] = [{ type: 'del', key: KEYS.outputs(seq) }]): Promise<void> {
    await setAsideValues(this.#db, ops, `The stored outputs of ledger ${seq} are damaged`)
  }

  /** A missing or damaged record reads as that of a ledger to which nothing has happened. */
  async get(seq: number, ledgerHash: Hash): Promise<ExecutionRecord> {
    const record = await this.#read(seq)
    return record?.ledgerHash === ledgerHash ? record : { ledgerHash, attempts: 0, result: null, told: null }
  }

  /** The outputs of ledger `seq` that have this root, agreed or not; null when they are not stored. */
  async outputs(seq: number, root: Hash): Promise<UserOutput[] | null> {
    if (root === EMPTY_OUTPUTS_ROOT) return []
    const outputs = await orNull(this.#table.outputs(seq))
    return outputs !== null && outputsRootOf(outputs) === root ? outputs : null
  }

  /** Counts an attempt. @returns false when the attempts are used up, and the contract must not run */
  begin({ header: { seq }, hash }: LedgerLink): Promise<boolean> {
    return this.#exclusive(async () => {
      const record = await this.get(seq, hash)
      if (this.#countedAhead?.hash === hash && !this.#isUnwritten) {
        this.#remember(seq, { ...record, attempts: 1 })
        return true
      }
      if (record.attempts >= ATTEMPTS_MAX) return false
      await this.#write(seq, { ...record, attempts: record.attempts + 1 }, this.#attemptsBegun++ < SYNCED_ATTEMPTS)
      return true
    })
  }

  /** Takes back an attempt that an orderly stop has interrupted. */
  withdraw({ header: { seq }, hash }: LedgerLink): Promise<void> {
    return this.#exclusive(async () => {
      const record = await this.get(seq, hash)
      await this.#write(seq, { ...record, attempts: Math.max(0, record.attempts - 1) }, false)
    })
  }

  /**
   * Ends an attempt. A successful result and its outputs survive a kill when this resolves. They also survive a power cut,
   * or else they are `unsynced` until the next ledger is appended.
   */
  finish(ledger: LedgerLink, result: RecordedResult, outputs: UserOutput[]): Promise<void> {
    return this.#exclusive(() => this.#finish(ledger, result, outputs, true))
  }

  /** Like `finish`, but a successful result always survives a power cut. */
  finishSynced(ledger: LedgerLink, result: RecordedResult, outputs: UserOutput[]): Promise<void> {
    return this.#exclusive(() => this.#finish(ledger, result, outputs, false))
  }

  /** Takes back what was `unsynced` before a restart, if the store has its ledger and no result for that. */
  async restore(copy: ResultCopy): Promise<void> {
    const record = decodeExecutionRecord(copy.record)
    if (record === null || record.result === null) return
    // That ledger need not be the last, because a command may have added ledgers since.
    const tip = this.#ledgers.tip()
    const seq = tip.hash === record.ledgerHash ? tip.seq : await orNull(this.#ledgers.seqOf(record.ledgerHash))
    const ledger = seq === null ? null : await orNull(this.#ledgers.link(seq))
    if (ledger === null || (await this.get(ledger.header.seq, ledger.hash)).result !== null) return
    await this.finishSynced(ledger, record.result, copy.outputs.length === 0 ? [] : decodeOutputList(copy.outputs))
  }

  /** Calls `tell` unless the ledger is answered already, and records the users that it returns. */
  answerOnce({ header: { seq }, hash }: LedgerLink, tell: () => PublicKey[]): Promise<void> {
    return this.#exclusive(async () => {
      const record = await this.get(seq, hash)
      // A pruned ledger has lost its record, and may have been answered.
      if (record.told !== null || seq < this.#ledgers.first()) return
      const answered = { ...record, told: tell() }
      // The node marks its newest answer outside the store too, so a kill before the next write repeats nothing.
      if (seq !== this.#ledgers.tip().seq || seq !== this.#cached?.seq) return await this.#write(seq, answered, false)
      this.#remember(seq, answered)
      this.#isUnwritten = true
    })
  }

  /** The store adds these operations to the batch that appends the ledger `next`. */
  appendOps({ header: next, hash }: LedgerLink): WriteOp[] {
    const root = this.#tipOutputs
    this.#tipOutputs = null
    const keepsOutputs = root === null || agreesOn(next.result, root)
    const ops = [...this.#takeUnsynced(next.seq - 1, keepsOutputs), ...this.#takeUnwritten()]
    if (!keepsOutputs) ops.push({ type: 'del', key: KEYS.outputs(next.seq - 1) })
    if (!hasWork(next) || !this.#isUpToDate(next.seq)) return ops
    this.#countedAhead = { seq: next.seq, hash }
    return [...ops, putOp(next.seq, { ledgerHash: hash, attempts: 1, result: null, told: null })]
  }

  /** The store writes these operations when it closes. An attempt that never began does not count. */
  closeOps(): WriteOp[] {
    const ahead = this.#countedAhead
    return ahead === null
      ? this.#takeUnwritten()
      : [...this.#takeUnwritten(), { type: 'del', key: KEYS.execution(ahead.seq) }]
  }

  async #finish(ledger: LedgerLink, result: RecordedResult, outputs: UserOutput[], mayDefer: boolean): Promise<void> {
    const { seq } = ledger.header
    const before = await this.get(seq, ledger.hash)
    const isTip = seq === this.#ledgers.tip().seq
    const list = outputs.length > 0 ? encodeOutputList(outputs) : new Uint8Array()
    const ops: WriteOp[] = []
    if (outputs.length > 0) {
      const next = await orNull(this.#ledgers.header(seq + 1))
      if (next === null || agreesOn(next.result, result.outputsRoot)) {
        ops.push({ type: 'put', key: KEYS.outputs(seq), value: list })
      }
      if (next !== null || this.hasDamagedOutputs) await this.setAsideOutputs(seq, ops)
      if (isTip) this.#tipOutputs = result.outputsRoot
    }
    const record = { ...before, attempts: 0, result }
    const mustLast = result.status === 'ok'
    // A second result is synced, because a power cut would bring the first one back, and no restart would replace that.
    const isDeferred = mayDefer && isTip && before.result === null && list.length <= UNSYNCED_OUTPUT_BYTES_MAX
    await this.#write(seq, record, mustLast && !isDeferred, ops)
    if (!isTip) return
    const copy = { record: encodeExecutionRecord(record), outputs: list }
    this.#unsynced = mustLast && isDeferred ? { seq, record, copy } : null
  }

  /** True if ledger `seq` has no record, and will be executed next. The ledger before it may have been skipped. */
  #isUpToDate(seq: number): boolean {
    if (this.#countedAhead !== null || this.#cached?.record.result == null) return false
    return seq > this.#highestSeq && seq <= this.#cached.seq + 2
  }

  /** LevelDB may have begun a new log since, and never syncs the old one. The result is therefore written again. */
  #takeUnsynced(seq: number, keepsOutputs: boolean): WriteOp[] {
    const unsynced = this.#unsynced
    this.#unsynced = null
    // The store may have skipped ahead.
    if (unsynced?.seq !== seq) return []
    const { record, copy } = unsynced
    if (seq === this.#cached?.seq) this.#isUnwritten = false
    const ops = [putOp(seq, record)]
    if (keepsOutputs && copy.outputs.length > 0) ops.push({ type: 'put', key: KEYS.outputs(seq), value: copy.outputs })
    return ops
  }

  #takeUnwritten(): WriteOp[] {
    const unwritten = this.#isUnwritten ? this.#cached : null
    this.#isUnwritten = false
    return unwritten === null || unwritten.seq < this.#ledgers.first() ? [] : [putOp(unwritten.seq, unwritten.record)]
  }

  async #read(seq: number): Promise<ExecutionRecord | null> {
    if (this.#cached?.seq === seq) return this.#cached.record
    const bytes = seq > this.#highestSeq ? null : await orNull(this.#db.get(KEYS.execution(seq)))
    return bytes === null ? null : decodeExecutionRecord(bytes)
  }

  async #write(seq: number, record: ExecutionRecord, sync: boolean, ops: WriteOp[] = []): Promise<void> {
    if (seq < this.#ledgers.first()) return
    if (seq !== this.#cached?.seq && seq <= this.#highestSeq && (await this.#read(seq)) === null) {
      await setAsideValues(this.#db, [putOp(seq, record)], `The execution record of ledger ${seq} is damaged`)
    }
    await this.#db.write([...this.#takeUnwritten(), ...ops, putOp(seq, record)], { sync })
    this.#remember(seq, record)
  }

  #remember(seq: number, record: ExecutionRecord): void {
    if (this.#countedAhead !== null && seq >= this.#countedAhead.seq) this.#countedAhead = null
    if (seq === this.#unsynced?.seq) this.#unsynced.record = record
    this.#cached = { seq, record }
    this.#highestSeq = Math.max(seq, this.#highestSeq)
  }

  async #findHighestSeq(): Promise<number> {
    const range = { from: 0, to: Number.MAX_SAFE_INTEGER, reverse: true, limit: 1 }
    for await (const seq of this.#db.seqs(KEYS.allExecutions, range)) return seq
    return 0
  }
}

function putOp(seq: number, record: ExecutionRecord): WriteOp {
  return { type: 'put', key: KEYS.execution(seq), value: encodeExecutionRecord(record) }
}

function agreesOn(agreed: AgreedResult, outputsRoot: Hash): boolean {
  return agreed.status === 'ok' && agreed.outputsRoot === outputsRoot
}
