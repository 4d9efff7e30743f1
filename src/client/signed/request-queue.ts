/**
 * The queue in which `Outbox` keeps requests until it signs them, and the rules for which requests may share a batch.
 */

import { REQUEST_BATCH } from '../../base/codec/request-batch.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import type { Notice } from '../messages.ts'
import { batchBytesOf, type Executed } from './batch.ts'
import { SERIES_BYTES } from './send-window.ts'
import type { Terms } from './terms.ts'

/** Requests share a batch only up to this size, so that a large one does not hold up many small ones. */
const SHARED_BYTES = 64 * 1024
/** Stay slightly below the node's rate, because its clock may run a little slower. */
const RATE_SHARE = 0.99

export interface Outgoing {
  payload: Uint8Array
  isRaw: boolean
  wantsReceipt: boolean
  lifeMs: number
  /** Only an input of `send` has this. It goes unsigned if the network takes that. */
  sendUnsigned?: () => Promise<Executed>
  /**
   * The requests of a series travel one batch at a time. A batch whose ledger fails can then be repeated in halves,
   * so that a bad request fails alone, and the others keep their order.
   */
  isInSeries?: boolean
  /** True if it was made before all that wait. */
  goesFirst?: boolean
  /** A request with this function shares no batch, so that its stored ticket can run no other request. */
  onTicket?: ((ticket: string) => unknown) | undefined
}

export interface Caller {
  /** False once the caller has stopped waiting. */
  isWanted: boolean
  resolve(result: Executed | Promise<Executed>): void
  reject(error: unknown): void
}

export interface Sender extends Caller {
  readonly request: Outgoing
  /** The queue's `pacedMs` when the request entered it, and when it left. */
  paced?: { from: number; to: number | null }
}

/**
 * Releases requests at the node's rate limit. A request that was signed earlier could expire while the node throttles
 * it.
 */
export class RequestQueue {
  bytes = 0
  #callers: Sender[] = []
  #first = 0
  #rate: TokenBucket | null = null
  /** A node of 0.13 counts each request of a batch. */
  #isRatePerBatch = false
  #turnMs = 0
  #pacedMs = 0
  #pacedSinceMs: number | null = null

  /** The oldest request that somebody still waits for. */
  get head(): Sender | undefined {
    while (this.#callers[this.#first]?.isWanted === false) this.shift()
    return this.#callers[this.#first]
  }

  /** How long the rate holds the head back. */
  get waitMs(): number {
    return this.#rate?.left === 0 ? this.#turnMs : 0
  }

  /** A clock that runs only while nothing but the rate holds the queue back. */
  get pacedMs(): number {
    return this.#pacedMs + (this.#pacedSinceMs === null ? 0 : performance.now() - this.#pacedSinceMs)
  }

  setPaced(isPaced: boolean): void {
    this.#pacedMs = this.pacedMs
    this.#pacedSinceMs = isPaced ? performance.now() : null
  }

  /** For how long the rate has held this request back. */
  heldMsOf({ paced }: Sender): number {
    return paced === undefined ? 0 : (paced.to ?? this.pacedMs) - paced.from
  }

  /** Takes a node's `input_rate`. With null, requests leave at any rate. */
  setRate(notice: Notice | null): void {
    const perMinute = typeof notice?.perMinute === 'number' ? notice.perMinute : Number.NaN
    const left = typeof notice?.left === 'number' ? notice.left : Number.NaN
    this.#rate = perMinute >= 1 && left >= 0 ? new TokenBucket((perMinute * RATE_SHARE) / 60, perMinute) : null
    this.#rate?.take(Math.max(0, perMinute - left))
    this.#isRatePerBatch = notice?.perBatch === true
    this.#turnMs = 60_000 / perMinute
  }

  push(caller: Sender): void {
    this.#enter(caller)
    if (caller.request.goesFirst) this.#callers.splice(this.#first, 0, caller)
    else this.#callers.push(caller)
  }

  /** Returns callers to the head of the queue. */
  putBack(callers: Sender[]): void {
    this.#callers.splice(this.#first, 0, ...callers)
    for (const caller of callers) this.#enter(caller)
  }

  #enter(caller: Sender): void {
    caller.paced = { from: this.pacedMs - this.heldMsOf(caller), to: null }
    this.bytes += caller.request.payload.length
  }

  shift(): Sender {
    const caller = this.#callers[this.#first++] as Sender
    this.bytes -= caller.request.payload.length
    if (caller.paced !== undefined) caller.paced.to = this.pacedMs
    // Shifting a long array would move all of it each time.
    if (2 * this.#first >= this.#callers.length) {
      this.#callers = this.#callers.slice(this.#first)
      this.#first = 0
    }
    return caller
  }

  /** Takes the head, and as many of the next requests as may share its signature. */
  takeBatch(terms: Terms, window: number): Sender[] {
    const taken = [this.shift()]
    const { payload, isRaw, lifeMs, wantsReceipt, onTicket, isInSeries } = (taken[0] as Sender).request
    const allowed = this.#rate === null || this.#isRatePerBatch ? window : this.#rate.left
    const most = isRaw || onTicket !== undefined ? 1 : Math.min(terms.batchMessages, window, allowed)
    let room = Math.min(terms.batchBytes, isInSeries ? SERIES_BYTES : SHARED_BYTES) - batchBytesOf(payload)
    while (taken.length < most) {
      const next = this.head?.request
      if (next === undefined || next.isRaw || next.onTicket !== undefined) break
      if (next.lifeMs !== lifeMs || next.wantsReceipt !== wantsReceipt) break
      room -= REQUEST_BATCH.lengthBytes + next.payload.length
      if (room < 0) break
      taken.push(this.shift())
    }
    this.#rate?.take(this.#isRatePerBatch ? 1 : taken.length)
    return taken
  }
}
