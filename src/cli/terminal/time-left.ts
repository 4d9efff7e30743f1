import { describeSpan } from '../../base/util/duration.ts'

/** The first seconds of any work say little about its pace. */
const WARM_UP_MS = 3000

/** Estimates how long some work will still take, from its average pace since the first call. */
export class TimeLeft {
  #start: { done: number; atMs: number } | null = null

  /** Returns the end of a progress line, such as ", about 5 minutes left", or nothing while that is unknown. */
  describe(done: number, total: number): string {
    const atMs = performance.now()
    if (this.#start === null || done < this.#start.done) this.#start = { done, atMs }
    const tookMs = atMs - this.#start.atMs
    if (tookMs < WARM_UP_MS || done === this.#start.done || done >= total) return ''
    return `, about ${describeSpan((tookMs * (total - done)) / (done - this.#start.done))} left`
  }
}
