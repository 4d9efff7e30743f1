import type { Logger } from 'pino'
import { BoundedMap } from '../../base/collections/index.js'
import { addressGroupOf } from '../../base/rates/address.js'
import { TimeShare } from '../../base/rates/time-share.js'
import { messageOf } from '../../base/thrown.js'
import { REQUEST_BATCH } from '../../codec/index.js'
import { loggedIdOf } from '../../consensus/dedup-log.js'
import type { LedgerStore } from '../../ledger/index.js'
import type { Hash } from '../../model/index.js'
import type { BatchStatus } from '../../replication/inputs/batch-intake.js'

const SEARCH_LIMITS = {
  atOnce: 2,
  /** Anybody can sign a batch with an old expiry, so one origin's searches get only a share of the time. */
  share: 0.1,
  burstMs: 1000,
  origins: 4096,
  remembered: 1024
}

export type FinalBatchStatus = Exclude<BatchStatus, { status: 'open' }>
export type SearchedLedgers = Pick<LedgerStore, 'first' | 'tip' | 'header' | 'get'>

const UNKNOWN: FinalBatchStatus = { status: 'unknown' }

/** Finds the fate of a batch that has left the log of taken batches, for as long as the node keeps its ledgers. */
export class OldBatches {
  readonly #found = new BoundedMap<string, FinalBatchStatus>(SEARCH_LIMITS.remembered)
  readonly #times = new BoundedMap<string, TimeShare>(SEARCH_LIMITS.origins)
  readonly #searching = new Set<string>()

  constructor(private readonly options: { ledgers: SearchedLedgers; signal: AbortSignal; log: Logger }) {}

  /** A search outlasts its caller, who then finds the result when it asks again. It never rejects. */
  async find(id: Hash, expiryMs: number, address: string): Promise<FinalBatchStatus | 'busy'> {
    const { ledgers, signal, log } = this.options
    const key = `${id} ${expiryMs}`
    const found = this.#found.get(key)
    if (found !== undefined) return found
    const origin = addressGroupOf(address)
    const time = this.#times.touch(origin, () => new TimeShare(SEARCH_LIMITS.share, SEARCH_LIMITS.burstMs))
    if (time.isSpent || this.#searching.has(origin) || this.#searching.size >= SEARCH_LIMITS.atOnce) return 'busy'
    this.#searching.add(origin)
    const startMs = performance.now()
    const fate = await searchLedgers(ledgers, id, expiryMs, signal).catch((error: unknown) => {
      if (!signal.aborted) log.warn(`the ledgers cannot be searched for an old request: ${messageOf(error)}`)
      return UNKNOWN
    })
    this.#searching.delete(origin)
    time.spend(performance.now() - startMs)
    if (fate.status !== 'unknown') this.#found.set(key, fate)
    return fate
  }
}

/** Goes back from the last ledger that could take the batch. A ledger that is not here makes the fate unknown. */
export async function searchLedgers(
  ledgers: SearchedLedgers,
  id: Hash,
  expiryMs: number,
  signal: AbortSignal
): Promise<FinalBatchStatus> {
  let [low, high] = [ledgers.first(), ledgers.tip().seq]
  if (((await ledgers.header(high))?.timeMs ?? -1) < expiryMs) return UNKNOWN
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    const timeMs = (await ledgers.header(middle))?.timeMs
    if (timeMs === undefined) return UNKNOWN
    if (timeMs <= expiryMs) low = middle
    else high = middle - 1
  }
  for (let header = await ledgers.header(low); header !== null && !signal.aborted; ) {
    const { seq, timeMs, taken } = header
    if (taken === undefined || taken.untilMs < expiryMs || timeMs + REQUEST_BATCH.lifeMs < expiryMs)
      return { status: 'expired' }
    header = await ledgers.header(seq - 1)
    // A ledger without batches repeats the link.
    if (header?.taken?.hash === taken.hash) continue
    const inputs = (await ledgers.get(seq))?.ledger.inputs
    if (inputs === undefined) return UNKNOWN
    if (inputs.some((input) => input.kind === 'batch' && loggedIdOf(input) === id)) return { status: 'taken', seq }
  }
  return UNKNOWN
}
