import { TokenBucket } from '../../base/rates/token-bucket.js'
import { REQUEST_BATCH } from '../../codec/request-batch.js'
import type { Notice } from '../messages.js'
import { batchBytesOf, type Executed } from './batch.js'
import type { Terms } from './terms.js'

/** Requests share a batch only up to this size, so that a large one does not hold up many small ones. */
const SHARED_BYTES = 64 * 1024
/** The node's clock may be a little slower. */
const RATE_SHARE = 0.99

export interface Outgoing {
  payload: Uint8Array
  isRaw: boolean
  wantsReceipt: boolean
  lifeMs: number
  /** Sends it without a signature. It is null if the request must be signed. */
  sendUnsigned: (() => Promise<Executed>) | null
  /** True if it was made before all that wait. */
  goesFirst?: boolean
}

export interface Ticket {
  readonly request: Outgoing
  /** False once the caller has stopped waiting. */
  isWanted: boolean
  resolve(result: Executed | Promise<Executed>): void
  reject(error: unknown): void
}

/** The requests that are not signed yet. They leave at the node's rate, since a signed request ages while it waits. */
export class RequestQueue {
  bytes = 0
  #tickets: Ticket[] = []
  #first = 0
  #rate: TokenBucket | null = null
  #turnMs = 0

  /** The oldest request that somebody still waits for. */
  get head(): Ticket | undefined {
    while (this.#tickets[this.#first]?.isWanted === false) this.shift()
    return this.#tickets[this.#first]
  }

  /** How long the rate holds the head back. */
  get waitMs(): number {
    return this.#rate?.left === 0 ? this.#turnMs : 0
  }

  /** Takes a node's `input_rate`. With null, requests leave at any rate. */
  setRate(notice: Notice | null): void {
    const [perMinute, left] = [Number(notice?.perMinute), Number(notice?.left)]
    this.#rate = perMinute >= 1 && left >= 0 ? new TokenBucket((perMinute * RATE_SHARE) / 60, perMinute) : null
    this.#rate?.take(Math.max(0, perMinute - left))
    this.#turnMs = 60_000 / perMinute
  }

  push(ticket: Ticket): void {
    if (ticket.request.goesFirst) this.#tickets.splice(this.#first, 0, ticket)
    else this.#tickets.push(ticket)
    this.bytes += ticket.request.payload.length
  }

  shift(): Ticket {
    const ticket = this.#tickets[this.#first++] as Ticket
    this.bytes -= ticket.request.payload.length
    // Shifting a long array would move all of it each time.
    if (2 * this.#first >= this.#tickets.length) {
      this.#tickets = this.#tickets.slice(this.#first)
      this.#first = 0
    }
    return ticket
  }

  /** Takes the head, and as many of its followers as may share its signature. */
  takeBatch(terms: Terms): Ticket[] {
    const taken = [this.shift()]
    const { payload, isRaw, lifeMs, wantsReceipt } = (taken[0] as Ticket).request
    const most = isRaw ? 1 : Math.min(terms.batchMessages, this.#rate?.left ?? terms.batchMessages)
    let room = Math.min(terms.batchBytes, SHARED_BYTES) - batchBytesOf(payload)
    while (taken.length < most) {
      const next = this.head?.request
      if (next === undefined || next.isRaw || next.lifeMs !== lifeMs || next.wantsReceipt !== wantsReceipt) break
      room -= REQUEST_BATCH.lengthBytes + next.payload.length
      if (room < 0) break
      taken.push(this.shift())
    }
    this.#rate?.take(taken.length)
    return taken
  }
}
