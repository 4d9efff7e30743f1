import type { Logger } from 'pino'
import { restAfter } from '../../base/util/pause.ts'
import { KEYS, seqDigits } from './keys.ts'
import type { LedgerDb, WriteOp } from './leveldb/db.ts'

/** Less than one of LevelDB's write buffers is not worth a compaction. */
const DEAD_BYTES_MIN = 4 * 1024 * 1024
/** One compaction covers at most this much, because closing the store must wait for it. */
const SLICE_BYTES = 32 * 1024 * 1024
/** Among keys that are hashes, a compaction rewrites the kept values too. It waits until this share is dead. */
const DEAD_SHARE_MIN = 1 / 4
/** After a compaction the disk is left alone for this many times as long, within these bounds. */
const REST = { factor: 9, leastMs: 10_000, mostMs: 120_000 }

const BY_SEQ = [KEYS.allInputs, KEYS.allOutputs, KEYS.allExecutions, KEYS.allLedgers, KEYS.allTaken].map(String)
const BY_HASH = [KEYS.allHashes, KEYS.allUsers, KEYS.allUsersUntil].map(String)
const HASH_PLACES = 0x10000

/** The keys from `keyAt(from)` up to `keyAt(to)`. */
interface KeyRange {
  keyAt(place: number): string
  from: number
  to: number
}

const rangesBelow = (seq: number): KeyRange[] =>
  BY_SEQ.map((prefix) => ({ keyAt: (place) => `${prefix}/${seqDigits(place)}`, from: 0, to: seq }))

const HASH_RANGES: KeyRange[] = BY_HASH.map((prefix) => ({
  keyAt: (place) => `${prefix}/${place < HASH_PLACES ? place.toString(16).padStart(4, '0') : 'g'}`,
  from: 0,
  to: HASH_PLACES
}))

/**
 * Gives the space of pruned ledgers back to the disk. LevelDB only marks a deleted value, and drops it when new writes
 * happen to push the mark down to it. For the ledgers of a busy past that can take for ever.
 */
export class Reclaimer {
  readonly #db: LedgerDb
  readonly #kept: () => { first: number; last: number }
  readonly #log: Logger
  /** What the last compaction has left below the first ledger, such as milestones. */
  #leftBytes = 0
  /** The first ledger when the hash ranges were last compacted, or at the start. */
  #hashesFirst: number
  /** The first ledger at the last check. A start checks too, because it may follow a prune whose space was not freed. */
  #seenFirst = 1
  #restsUntilMs = 0
  #timer: NodeJS.Timeout | undefined
  #working: Promise<void> | null = null
  #isStopped = false

  constructor(db: LedgerDb, kept: () => { first: number; last: number }, log: Logger) {
    this.#db = db
    this.#kept = kept
    this.#log = log
    this.#hashesFirst = kept().first
  }

  /** Schedules a search for dead values, if ledgers were dropped since the last check. */
  wake(): void {
    // The backfill lowers the first ledger.
    this.#seenFirst = Math.min(this.#seenFirst, this.#kept().first)
    this.#hashesFirst = Math.min(this.#hashesFirst, this.#kept().first)
    if (this.#isStopped || this.#timer !== undefined || this.#kept().first <= this.#seenFirst) return
    const begin = (): void => {
      this.#working = this.#reclaim()
        .catch((err: unknown) => this.#log.error({ err }, 'The space of pruned ledgers could not be freed'))
        .finally(() => {
          this.#timer = undefined
          this.wake()
        })
    }
    this.#timer = setTimeout(begin, Math.max(0, this.#restsUntilMs - performance.now()))
    this.#timer.unref()
  }

  /**
   * Removes the inputs and outputs of the ledgers below `first` from the files, however small they are.
   *
   * One compaction is not enough. If a value and its deletion are both in LevelDB's memory, the compaction writes both
   * into one table, which may land on the lowest level and is then not rewritten. A second deletion in that table's
   * range makes the next compaction merge it.
   *
   * @param write serialised with the store's other writes
   */
  async erase(first: number, write: (ops: WriteOp[]) => Promise<void>, signal: AbortSignal): Promise<void> {
    for (const keyOf of [KEYS.inputs, KEYS.outputs]) {
      const keyAt = (seq: number): string => keyOf(seq).toString()
      // A long backlog goes in slices, so that a stop need not wait for it.
      await this.#compact({ keyAt, from: 0, to: first }, signal)
      signal.throwIfAborted()
      await this.#db.compact(keyAt(0), keyAt(first))
      await write([{ type: 'del', key: keyOf(first - 1) }])
      await this.#db.compact(keyAt(0), keyAt(first))
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    clearTimeout(this.#timer)
    await this.#working
  }

  async #reclaim(): Promise<void> {
    const startMs = performance.now()
    const { first, last } = this.#kept()
    this.#seenFirst = first
    const pruned = rangesBelow(first)
    const isPrunedDue = (await this.#measure(pruned)) - this.#leftBytes >= DEAD_BYTES_MIN
    const deadShare = (first - this.#hashesFirst) / (last + 1 - this.#hashesFirst)
    const areHashesDue = deadShare >= DEAD_SHARE_MIN && deadShare * (await this.#measure(HASH_RANGES)) >= DEAD_BYTES_MIN
    if (isPrunedDue) {
      for (const range of pruned) await this.#compact(range)
      this.#leftBytes = await this.#measure(pruned)
    }
    if (areHashesDue) {
      for (const range of HASH_RANGES) await this.#compact(range)
      this.#hashesFirst = first
    }
    if (!isPrunedDue && !areHashesDue) return
    const endMs = performance.now()
    this.#restsUntilMs = endMs + restAfter(endMs - startMs, REST)
  }

  async #measure(ranges: readonly KeyRange[]): Promise<number> {
    let bytes = 0
    for (const { keyAt, from, to } of ranges) bytes += await this.#db.measure(keyAt(from), keyAt(to))
    return bytes
  }

  async #compact(range: KeyRange, signal?: AbortSignal): Promise<void> {
    const { keyAt, from, to } = range
    const bytes = this.#isStopped || signal?.aborted ? 0 : await this.#measure([range])
    if (bytes === 0) return
    if (bytes <= SLICE_BYTES || to - from < 2) return await this.#db.compact(keyAt(from), keyAt(to))
    const middle = Math.floor((from + to) / 2)
    await this.#compact({ keyAt, from, to: middle }, signal)
    await this.#compact({ keyAt, from: middle, to }, signal)
  }
}
