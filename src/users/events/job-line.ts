import { FairQueue } from '../../base/util/collections/fair-queue.ts'

/** A timer takes at least this long. After a restart, thousands of jobs find their work done, and share one pause. */
const WORK_MS_MIN = 1

/**
 * A throttled job queue, with which `EventLog` loads old events in the background. It runs one job at a time, pauses
 * after each, and serves the subscribers' addresses round-robin.
 */
export class JobLine {
  private readonly rest: (tookMs: number) => Promise<void>
  readonly #queue = new FairQueue<string, () => Promise<void>>()
  #working: Promise<void> | null = null

  /** @param rest waits between two jobs, and gets the time that the jobs since the last pause took */
  constructor(rest: (tookMs: number) => Promise<void>) {
    this.rest = rest
  }

  run<Result>(address: string, job: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#queue.push(address, () => job().then(resolve, reject))
      this.#working ??= this.#work()
    })
  }

  async idle(): Promise<void> {
    await this.#working
  }

  async #work(): Promise<void> {
    let tookMs = 0
    for (let job = this.#queue.shift(); job !== undefined; job = this.#queue.shift()) {
      const startMs = performance.now()
      await job()
      tookMs += performance.now() - startMs
      if (tookMs < WORK_MS_MIN && this.#queue.size > 0) continue
      await this.rest(tookMs)
      tookMs = 0
    }
    this.#working = null
  }
}
