/**
 * Tells `RequestService` what became of a batch, given the ledger that included it. The result comes from the executor
 * when the ledger is settled, from a cache of recent results, from the store, or from peers.
 *
 * If an execution has no effect, later ledgers may carry its inputs and run them again. A listener then follows the
 * batch from ledger to ledger, until the one that ran it last.
 *
 * No result is given before this node's state has passed that ledger, so that a read after an answer sees the request's
 * effect.
 */

import type { Logger } from 'pino'
import type { Hash, LedgerInput, LedgerProof } from '../../../base/model/index.ts'
import { isBatch } from '../../../base/model/inputs/index.ts'
import { carriedIn, sortByOutcome } from '../../../base/model/retry.ts'
import { BoundedMap, SetMap } from '../../../base/util/collections/index.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { loggedIdOf } from '../../../consensus/dedup-log.ts'
import type { Settlement } from '../../../engine/api/data.ts'
import type { AgreedChain, Engine } from '../../../engine/api/engine.ts'
import { hasBatches, RecordedAnswers } from '../../../engine/run/ledger-requests.ts'
import { Deadline } from '../../../network/wire/deadline.ts'
import type { SharedLedgers } from '../../../storage/ledger/index.ts'
import type { NotExecuted, Unknown } from '../types.ts'

export const RESULT_LIMITS = {
  /** The newest results stay in memory, for the resends that follow a lost connection. */
  keptLedgers: 32,
  keptBytes: 32 * 1024 * 1024,
  /** How many ledgers may be read from the store or fetched concurrently. */
  loading: 2,
  fetchMs: 10_000,
  /** The polling interval for the few ledgers that the executor skips without reporting them. */
  pollMs: 250
}

/** What became of a ledger's signed requests. */
export type LedgerResult =
  | { status: 'ran'; seq: number; answers: RecordedAnswers; bytes: number; proof?: Promise<LedgerProof | string> }
  | NotExecuted
  | Unknown

/** A ledger's result, and the batches to which it does not apply. */
interface Settled {
  result: LedgerResult
  /** These wait for a later ledger. */
  carried: ReadonlySet<Hash>
  /** Present if the ledger had no effect: the batches that it has run. */
  ran?: ReadonlySet<Hash>
}

interface Listening {
  seq: number
  id: Hash
  onPassed: (loadedBytes: number) => void
}

/** With the code `busy`, clients would keep asking this node instead of their others. */
export const NOT_FETCHED_YET: Unknown = {
  status: 'unknown',
  code: 'forgotten',
  reason: 'this node has not yet fetched the ledgers of that time: ask again later, or ask another node'
}

const NONE: ReadonlySet<Hash> = new Set()

/** @param loadedBytes what was read or fetched for this listener; only one of a ledger's listeners is told of it */
export type ResultListener = (result: LedgerResult, loadedBytes: number) => void

export interface LedgerResultsOptions {
  chain: Pick<AgreedChain, 'agreed'>
  engine: Pick<Engine, 'findSettlement' | 'status'>
  ledgers: SharedLedgers
  log: Logger
  signal: AbortSignal
}

export class LedgerResults {
  readonly #options: LedgerResultsOptions
  readonly #kept = new BoundedMap<number, Settled>(RESULT_LIMITS.keptLedgers, {
    max: RESULT_LIMITS.keptBytes,
    of: ({ result, carried, ran }) =>
      (result.status === 'ran' ? result.bytes : 0) + 100 * (carried.size + (ran?.size ?? 0))
  })
  readonly #listeners = new SetMap<number, ResultListener>()
  readonly #listening = new Map<ResultListener, Listening>()
  readonly #loading = new Set<number>()
  #timer: NodeJS.Timeout | undefined

  constructor(options: LedgerResultsOptions) {
    this.#options = options
    options.signal.addEventListener('abort', () => clearTimeout(this.#timer))
  }

  /**
   * Calls the listener once, synchronously if the result is in memory. It gets the result of the ledger that last ran
   * the batch, which is a later one than `seq` after a retry.
   *
   * @param seq the ledger that included the batch
   * @param id the batch's id in the deduplication log
   * @param onPassed called with the bytes that were loaded for each ledger that only carried the batch
   */
  listen(seq: number, id: Hash, listener: ResultListener, onPassed: Listening['onPassed']): void {
    const kept = this.#kept.get(seq)
    if (kept !== undefined) {
      this.#notify(listener, { seq, id, onPassed }, kept, 0)
      return
    }
    this.#listening.set(listener, { seq, id, onPassed })
    const isFirst = !this.#listeners.has(seq)
    this.#listeners.add(seq, listener)
    if (isFirst) this.#loadPassed()
  }

  forget(listener: ResultListener): void {
    const { seq = 0 } = this.#listening.get(listener) ?? {}
    this.#listening.delete(listener)
    this.#listeners.remove(seq, listener)
  }

  /** The executor's report of a ledger. */
  settled(settlement: Settlement, answers: RecordedAnswers | null): void {
    const { seq } = settlement.ledger.header
    if (hasBatches(settlement.ledger) || settlement.ledger.header.retry !== undefined)
      this.#announce(seq, this.#kept.get(seq) ?? settledOf(settlement, answers), 0)
  }

  #notify(
    listener: ResultListener,
    { seq, id, onPassed }: Listening,
    { result, carried, ran }: Settled,
    loadedBytes: number
  ): void {
    if (carried.has(id)) {
      onPassed(loadedBytes)
      this.listen(seq + 1, id, listener, onPassed)
      return
    }
    // If damage has removed the batch from its retry group, this ledger did not run it, and the result does not apply
    // to it.
    listener(ran?.has(id) === false ? answersMissing(seq) : result, loadedBytes)
  }

  #announce(seq: number, settled: Settled, loadedBytes: number): void {
    const { result } = settled
    const isFinal = result.status !== 'unknown' || result.code === 'answers_dropped' || settled.carried.size > 0
    const fits = result.status !== 'ran' || result.bytes <= RESULT_LIMITS.keptBytes
    if (isFinal && fits) this.#kept.set(seq, settled)
    const listeners = [...(this.#listeners.get(seq) ?? [])]
    this.#listeners.delete(seq)
    for (const [index, listener] of listeners.entries()) {
      const listening = this.#listening.get(listener)
      this.#listening.delete(listener)
      if (listening !== undefined) this.#notify(listener, listening, settled, index === 0 ? loadedBytes : 0)
    }
  }

  #loadPassed(): void {
    const { engine, signal } = this.#options
    if (signal.aborted || this.#listeners.size === 0) return
    for (const seq of this.#listeners.keys()) {
      if (this.#loading.size >= RESULT_LIMITS.loading) break
      // The executor settles a ledger when it begins the next.
      if (seq + 1 < (engine.status.nextToExecute ?? 0) && !this.#loading.has(seq)) void this.#load(seq)
    }
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      this.#loadPassed()
    }, RESULT_LIMITS.pollMs)
  }

  async #load(seq: number): Promise<void> {
    const { engine, chain, signal, log } = this.#options
    this.#loading.add(seq)
    const fetching = new Deadline(RESULT_LIMITS.fetchMs, signal)
    const onBytes = (count: number) => fetching.earn(count)
    const found = await engine.findSettlement(seq, fetching.signal, onBytes).catch((error: unknown) => {
      if (!signal.aborted) log.warn(`the answers of ledger ${seq} cannot be read: ${messageOf(error)}`)
      return 'missing' as const
    })
    fetching.clear()
    this.#loading.delete(seq)
    if (found === null || found === 'missing')
      this.#announce(seq, { result: this.#unknownOutcomeOf(seq), carried: NONE }, 0)
    else {
      const outputs = found.status === 'ok' ? found.outputs : []
      const answers = RecordedAnswers.open(found.ledger, chain.agreed, outputs)
      const inputBytes = bytesOf(found.ledger.inputs) + bytesOf(carriedIn(found.ledger.retry))
      this.#announce(seq, settledOf(found, answers), inputBytes + bytesOf(outputs))
    }
    this.#loadPassed()
  }

  #unknownOutcomeOf(seq: number): Unknown {
    const { ledgers } = this.#options
    if (seq >= ledgers.first()) return answersMissing(seq)
    if (ledgers.older.awaited !== null) return { ...NOT_FETCHED_YET, code: 'answers_missing', seq }
    const reason = `ledger ${seq} took the request, and this node does not keep that ledger: ask another node`
    return { status: 'unknown', code: 'forgotten', reason, seq }
  }
}

export function answersMissing(seq: number): Unknown {
  const reason = `ledger ${seq} took the request, and neither this node nor its peers have the answer now: ask again later`
  return { status: 'unknown', code: 'answers_missing', reason, seq }
}

/** Each entry costs some memory besides its content. */
function bytesOf(entries: readonly { content: Uint8Array }[]): number {
  return entries.reduce((sum, { content }) => sum + content.length + 256, 0)
}

function settledOf(settlement: Settlement, answers: RecordedAnswers | null): Settled {
  const { ledger, status } = settlement
  const { seq } = ledger.header
  // A recovery takes no batch and carries none, so whoever has followed a batch here has reached its end.
  if (ledger.config?.recoveredAt === seq) {
    const reason = `the request waited for a retry, which the recovery in ledger ${seq} has ended`
    return { result: { status: 'not_executed', code: 'failed', reason, seq }, carried: NONE }
  }
  const idsOf = (inputs: LedgerInput[]) => new Set(inputs.filter(isBatch).map(loggedIdOf))
  const { settled, open } = sortByOutcome(ledger, status === 'repeated')
  const carried = idsOf(open)
  const result = resultOf(settlement, answers)
  return result.status === 'not_executed' ? { result, carried, ran: idsOf(settled) } : { result, carried }
}

function resultOf(settlement: Settlement, answers: RecordedAnswers | null): LedgerResult {
  const { seq } = settlement.ledger.header
  switch (settlement.status) {
    case 'void':
      return {
        status: 'not_executed',
        code: 'void',
        reason: `the nodes did not agree on a result of ledger ${seq}`,
        seq
      }
    case 'failed':
      return { status: 'not_executed', code: 'failed', reason: settlement.reason, seq }
    case 'repeated':
      return answersMissing(seq)
    case 'state-only': {
      const reason = 'the request took effect, but the nodes did not agree on the outputs'
      return { status: 'unknown', code: 'answers_dropped', reason, seq }
    }
    case 'ok':
      if (answers === null) return answersMissing(seq)
      // The tree and the table of batches take some 400 bytes for each request.
      return { status: 'ran', seq, answers, bytes: bytesOf(answers.outputs) + 400 * answers.record.size }
  }
}
