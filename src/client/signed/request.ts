/** The options and results of `request`, `requestRaw` and `outcome`, which both client classes share. */

import { tryDecodeText } from '../../base/codec/frames.ts'
import type { Receipt } from '../../base/model/index.ts'
import type { Output } from '../client-events.ts'
import { HotPocketClientError, isUncertain } from '../errors.ts'
import { decodeAnswer } from '../frames.ts'
import { type CallOptions, TIMEOUT_MS } from '../waiting.ts'
import { answerOf, type Executed, type SignedBatch } from './batch.ts'

/** The options of `request` and `requestRaw`. */
export interface RequestOptions extends CallOptions {
  /**
   * A signed request runs within this time or never. The default is 45,000, or 15 s less than `timeoutMs` if that is
   * longer. The maximum is 240,000, which is also the default for a request above 128 KiB without a `timeoutMs`.
   */
  lifeMs?: number
  /** With true, the call resolves with the answer and its receipt. This takes one more ledger. */
  receipt?: boolean
  /**
   * Gets the request's ticket, and is awaited before the request leaves. Store the ticket, to ask `outcome` after a
   * crash. If this function fails, the request is not sent.
   */
  onTicket?: ((ticket: string) => unknown) | undefined
}

/** The options of `outcome`. */
export type OutcomeOptions = Omit<RequestOptions, 'lifeMs' | 'onTicket'>

/** What `request` resolves with if you pass `receipt: true`. */
export interface WithReceipt<Answer> {
  /** The contract's answer. */
  answer: Answer
  /** The proof of the answer. Store it as JSON. */
  receipt: Receipt
}

/** What `requestRaw` resolves with: all that the contract wrote to the user in that ledger. It may be empty. */
export interface RawAnswer extends Output {
  /** The number of the ledger that ran the request. */
  seq: number
  /** The proof of the answer, if you asked for it. */
  receipt?: Receipt
}

/** By default a request expires before its call times out, so that the caller hears a certain outcome. */
const OUTCOME_MARGIN_MS = 15_000
/** The maximum is a minute less than ledgers allow, which leaves room for clock skew. */
const LIFE_MS = { usual: TIMEOUT_MS - OUTCOME_MARGIN_MS, most: 240_000 }
/** On a slow link, a larger request could use up the usual life on its way to the node. */
const LARGE_BYTES = 128 * 1024

export function lifeOf(options: RequestOptions, payload: Uint8Array): number {
  const { lifeMs, timeoutMs = TIMEOUT_MS, excusesTransfers = options.timeoutMs === undefined } = options
  if (lifeMs === undefined && excusesTransfers && payload.length > LARGE_BYTES) return LIFE_MS.most
  if (lifeMs === undefined)
    return Math.min(Math.max(Math.floor(timeoutMs - OUTCOME_MARGIN_MS) || 0, LIFE_MS.usual), LIFE_MS.most)
  if (Number.isInteger(lifeMs) && lifeMs >= 1 && lifeMs <= LIFE_MS.most) return lifeMs
  throw new RangeError(`lifeMs must be a whole number from 1 to ${LIFE_MS.most}`)
}

/** What `request` resolves with. An error of the contract is an answer too, and carries the receipt. */
export function resultOf(executed: Executed, options: RequestOptions): unknown {
  const { seq, receipt } = executed
  try {
    const answer = decodeAnswer(answerOf(executed))
    return options.receipt === true ? { answer, receipt } : answer
  } catch (error) {
    if (receipt === undefined || !(error instanceof HotPocketClientError)) throw error
    throw new HotPocketClientError(error.code, error.message, {
      seq,
      receipt,
      cause: error.cause,
      retryAfterMs: error.retryAfterMs
    })
  }
}

/** Ends as the call that made a ticket would have. An error that leaves the outcome open gets the ticket again. */
export async function outcomeOf(batch: SignedBatch, index: number, asking: Promise<Executed>, options: OutcomeOptions) {
  const executed = await asking.catch((error: unknown) => {
    throw isUncertain(error) ? batch.withTicket(error, index) : error
  })
  return batch.isRaw ? rawResultOf(executed, options) : resultOf(executed, options)
}

export function rawResultOf({ answer, seq = 0, receipt }: Executed, options: RequestOptions): RawAnswer {
  const bytes = answer?.payload.slice() ?? new Uint8Array()
  return { bytes, text: tryDecodeText(bytes), seq, ...(options.receipt === true ? { receipt } : {}) }
}
