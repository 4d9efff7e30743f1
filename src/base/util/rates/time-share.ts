/** The wait is capped because measured work may include time in which this process was not scheduled. */
const WAIT_MAX_MS = 5000

/** Limits one kind of work to a fraction of this node's time. Work beyond that fraction has to wait. */
export class TimeShare {
  readonly #burstMs: number
  readonly #now: () => number
  #share: number
  #spentMs = 0
  #usedMs = 0
  #lastMs: number

  /** @param share above 0, at most 1 */
  constructor(share: number, burstMs: number, now: () => number = () => performance.now()) {
    this.#share = share
    this.#burstMs = burstMs
    this.#now = now
    this.#lastMs = now()
  }

  /** The total time counted. */
  get usedMs(): number {
    return this.#usedMs
  }

  setShare(share: number): void {
    if (share === this.#share) return
    this.spend(0)
    this.#share = share
  }

  /** Whether the next work has to wait. */
  get isSpent(): boolean {
    return this.spend(0) > 0
  }

  /** Counts `ms` of work. Returns how many ms the next work has to wait. Debt beyond `waitMaxMs` is forgiven. */
  spend(ms: number, waitMaxMs = WAIT_MAX_MS): number {
    const nowMs = this.#now()
    const spentMs = Math.max(0, this.#spentMs - (nowMs - this.#lastMs) * this.#share) + ms
    this.#spentMs = Math.min(spentMs, this.#burstMs + waitMaxMs * this.#share)
    this.#usedMs += ms
    this.#lastMs = nowMs
    return Math.max(0, this.#spentMs - this.#burstMs) / this.#share
  }
}
