import { FairQueue } from '../../base/util/collections/fair-queue.js'

/**
 * A throttled job queue, with which `EventLog` loads old events in the background. It runs one job at a time, pauses
 * after each, and serves the subscribers' addresses round-robin.
 */
export class JobLine {
  readonly #queue = new FairQueue<string, () => Promise<void>>()
  #working: Promise<void> | null = null

  /** @param rest waits between two jobs, and gets the time that the last job took */
  constructor(private readonly rest: (tookMs: number) => Promise<void>) {}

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
    for (let job = this.#queue.shift(); job !== undefined; job = this.#queue.shift()) {
      const startMs = performance.now()
      await job()
      await this.rest(performance.now() - startMs)
    }
    this.#working = null
  }
}
