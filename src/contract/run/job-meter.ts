/** Adds up the time of each job function in one execution, from the marks that `RequestClock` reads and samples. */
import type { JobCost } from '../../base/model/jobs.ts'

/** The program chooses the numbers, so their count needs a bound. */
const FUNCTIONS_MAX = 1024

export class JobMeter {
  readonly costs = new Map<number, JobCost>()
  #current: JobCost | undefined
  #runMs = 0

  /** The next run belongs to this function. */
  select(number: number): void {
    if (!this.costs.has(number) && this.costs.size < FUNCTIONS_MAX)
      this.costs.set(number, { runs: 0, ms: 0, errors: 0, errorMs: 0 })
    this.#current = this.costs.get(number)
  }

  begin(): void {
    this.#runMs = 0
    if (this.#current !== undefined) this.#current.runs++
  }

  sample(ms: number): void {
    this.#runMs += ms
    if (this.#current !== undefined) this.#current.ms += ms
  }

  /** The last run has ended with an error. */
  fail(): void {
    if (this.#current === undefined) return
    this.#current.errors++
    this.#current.errorMs += this.#runMs
  }
}
