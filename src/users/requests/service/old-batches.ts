/**
 * Finds out whether a batch was ever included in a ledger, after the deduplication log has forgotten it. That happens
 * five minutes after its expiry, and a client may ask much later.
 *
 * Only the ledgers of the five minutes before the expiry can hold the batch, so they are found by binary search and
 * then scanned. Anybody can trigger such a search, so searches are rate-limited by address, and their results are
 * cached.
 */

import type { Logger } from 'pino'
import { REQUEST_BATCH } from '../../../base/codec/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { addressGroupOf } from '../../../base/util/rates/address.ts'
import { PeerTimes } from '../../../base/util/rates/peer-rates.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { loggedIdOf } from '../../../consensus/dedup-log.ts'
import type { BatchStatus } from '../../../engine/api/data.ts'
import type { SharedLedgers } from '../../../storage/ledger/index.ts'

const SEARCH_LIMITS = {
  atOnce: 2,
  /** Anybody can sign a batch with an old expiry, so one origin's searches get only a share of the time. */
  share: 0.1,
  burstMs: 1000,
  origins: 4096,
  remembered: 1024
}

export type FinalBatchStatus = Exclude<BatchStatus, { status: 'open' }>
export type SearchedLedgers = Pick<SharedLedgers, 'first' | 'tip' | 'header' | 'get'>

const UNKNOWN: FinalBatchStatus = { status: 'unknown' }

export class OldBatches {
  private readonly options: {
    ledgers: SearchedLedgers & Pick<SharedLedgers, 'older'>
    signal: AbortSignal
    log: Logger
  }
  readonly #found = new BoundedMap<string, FinalBatchStatus>(SEARCH_LIMITS.remembered)
  readonly #times = new PeerTimes({ most: SEARCH_LIMITS.share }, SEARCH_LIMITS.burstMs, SEARCH_LIMITS.origins)
  readonly #searching = new Set<string>()

  constructor(options: {
    ledgers: SearchedLedgers & Pick<SharedLedgers, 'older'>
    signal: AbortSignal
    log: Logger
  }) {
    this.options = options
  }

  /** A search outlasts its caller, who then finds the result when it asks again. It never rejects. */
  async find(id: Hash, expiryMs: number, address: string): Promise<FinalBatchStatus | 'busy' | 'awaited'> {
    const { ledgers, signal, log } = this.options
    const key = `${id} ${expiryMs}`
    const found = this.#found.get(key)
    if (found !== undefined) return found
    const origin = addressGroupOf(address)
    const time = this.#times.of(origin)
    if (time.isSpent || this.#searching.has(origin) || this.#searching.size >= SEARCH_LIMITS.atOnce) return 'busy'
    this.#searching.add(origin)
    const isIncomplete = ledgers.older.awaited !== null
    const startMs = performance.now()
    const batchStatus = await searchLedgers(ledgers, id, expiryMs, signal).catch((error: unknown) => {
      if (!signal.aborted) log.warn(`the ledgers cannot be searched for an old request: ${messageOf(error)}`)
      return UNKNOWN
    })
    this.#searching.delete(origin)
    time.spend(performance.now() - startMs)
    if (batchStatus.status !== 'unknown') this.#found.set(key, batchStatus)
    return batchStatus.status === 'unknown' && isIncomplete ? 'awaited' : batchStatus
  }
}

/**
 * Scans backwards from the last ledger that could have included the batch. If a needed ledger is missing, the status is
 * `unknown`.
 */
export async function searchLedgers(
  ledgers: SearchedLedgers,
  id: Hash,
  expiryMs: number,
  signal: AbortSignal
): Promise<FinalBatchStatus> {
  let low = ledgers.first()
  let high = ledgers.tip().seq
  if (((await ledgers.header(high))?.timeMs ?? -1) < expiryMs) return UNKNOWN
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    const timeMs = (await ledgers.header(middle))?.timeMs
    if (timeMs === undefined) return UNKNOWN
    if (timeMs <= expiryMs) low = middle
    else high = middle - 1
  }
  for (let header = await ledgers.header(low); header !== null && !signal.aborted;) {
    const { seq, timeMs, taken } = header
    if (taken === undefined || taken.untilMs < expiryMs || timeMs + REQUEST_BATCH.lifeMs < expiryMs)
      return { status: 'expired' }
    header = await ledgers.header(seq - 1)
    // A ledger without batches repeats the previous link to the deduplication log, so its body need not be read.
    if (header?.taken?.hash === taken.hash) continue
    const inputs = (await ledgers.get(seq))?.ledger.inputs
    if (inputs === undefined) return UNKNOWN
    if (inputs.some((input) => input.kind === 'batch' && loggedIdOf(input) === id)) return { status: 'taken', seq }
  }
  return UNKNOWN
}
