/** A token bucket: `perSecond` on average, refilled evenly, `burst` at once. A clock that goes back refills nothing. */
export class TokenBucket {
  readonly #perSecond: number
  readonly #burst: number
  readonly #now: () => number
  #tokens: number
  #lastMs: number

  constructor(perSecond: number, burst: number, now: () => number = () => performance.now()) {
    this.#perSecond = perSecond
    this.#burst = burst
    this.#now = now
    this.#tokens = burst
    this.#lastMs = now()
  }

  /** Allows `count` tokens a minute, which may all be taken at once. */
  static perMinute(count: number, now?: () => number): TokenBucket {
    return new TokenBucket(count / 60, count, now)
  }

  /** Whole tokens that are left. */
  get left(): number {
    return Math.max(0, Math.floor(this.#fill()))
  }

  /** The time until all borrowed tokens are paid back. */
  get debtMs(): number {
    return Math.ceil((Math.max(0, -this.#fill()) / this.#perSecond) * 1000)
  }

  /** Takes tokens, on credit if too few are left. */
  borrow(count = 1): void {
    this.#tokens = this.#fill() - count
  }

  /** Returns false and takes nothing if fewer than `count` tokens are left. */
  take(count = 1): boolean {
    if (this.#fill() < count) return false
    this.#tokens -= count
    return true
  }

  #fill(): number {
    const nowMs = this.#now()
    const elapsedMs = Math.max(0, nowMs - this.#lastMs)
    this.#tokens = Math.min(this.#burst, this.#tokens + (elapsedMs / 1000) * this.#perSecond)
    this.#lastMs = nowMs
    return this.#tokens
  }
}
