import { FairQueue } from '../collections/index.ts'
import { TokenBucket } from './token-bucket.ts'

const BURST = 20
const POLL_MS = 20
const ACCEPTS_PER_POLL = 20

/** A new connection that has not been accepted yet. */
export interface Visitor {
  /** True if the client has given up. */
  isGone(): boolean
  letIn(): void
  /** Closes the connection. Every visitor that is not let in gets this call, also one that is gone. */
  refuse(): void
}

export interface AcceptQueueOptions {
  /** Connections accepted per second while the node is busy. */
  perSecond: number
  /** Beyond this length, the newest connection of the address with the most connections is refused. */
  waitingMax: number
  /** A connection that waits longer is refused, because its client has probably given up. */
  waitMaxMs: number
  /** True while established connections wait for the node. */
  isBusy: () => boolean
  /** Clock, ms. */
  now?: () => number
}

interface Waiting {
  visitor: Visitor
  sinceMs: number
}

/** Delays new connections while the node is busy, and accepts them round-robin by address. */
export class AcceptQueue {
  readonly #isBusy: () => boolean
  readonly #waitingMax: number
  readonly #waitMaxMs: number
  readonly #now: () => number
  readonly #rate: TokenBucket
  readonly #waiting = new FairQueue<string, Waiting>()
  #timer: NodeJS.Timeout | null = null
  #isClosed = false

  constructor({ perSecond, waitingMax, waitMaxMs, isBusy, now = () => performance.now() }: AcceptQueueOptions) {
    this.#isBusy = isBusy
    this.#waitingMax = waitingMax
    this.#waitMaxMs = waitMaxMs
    this.#now = now
    this.#rate = new TokenBucket(perSecond, BURST, now)
  }

  get waiting(): number {
    return this.#waiting.size
  }

  enter(address: string, visitor: Visitor): void {
    if (this.#isClosed) visitor.refuse()
    else if (this.#waiting.size === 0 && (!this.#isBusy() || this.#rate.take())) visitor.letIn()
    else if (this.#waiting.size >= this.#waitingMax && !this.#evictFor(address)) visitor.refuse()
    else this.#wait(address, visitor)
  }

  /** Refuses the waiting connections, and all later ones. */
  close(): void {
    this.#isClosed = true
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) next.visitor.refuse()
    this.#reset()
  }

  #reset(): void {
    if (this.#timer !== null) clearInterval(this.#timer)
    this.#timer = null
  }

  #wait(address: string, visitor: Visitor): void {
    this.#waiting.push(address, { visitor, sinceMs: this.#now() })
    this.#timer ??= setInterval(() => this.#poll(), POLL_MS)
  }

  #poll(): void {
    for (let left = ACCEPTS_PER_POLL; left > 0 && this.#waiting.size > 0; left--) {
      if (this.#isBusy() && !this.#rate.take()) return
      this.#next()?.letIn()
    }
    if (this.#waiting.size === 0) this.#reset()
  }

  #next(): Visitor | null {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      const { visitor, sinceMs } = next
      if (!visitor.isGone() && this.#now() - sinceMs <= this.#waitMaxMs) return visitor
      visitor.refuse()
    }
    return null
  }

  #evictFor(address: string): boolean {
    const evicted = this.#waiting.evictNewest(address)
    evicted?.visitor.refuse()
    return evicted !== undefined
  }
}
