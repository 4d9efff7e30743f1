/**
 * Schedules the reads of a live list or value. A thousand pages get the same event at the same moment, so each runs one
 * read at a time, merges the requests that come meanwhile, and backs off with jitter while its reads are slow or fail.
 */

import { backoffAfter } from '../../base/util/pause.ts'
import { type Age, startAge } from '../age.ts'
import { HotPocketClientError } from '../errors.ts'

/** A failure that may pass is reported once it has lasted this long, so that a node's restart shows no error. */
export const PATIENCE_MS = 30_000
/** After slow reads, the next one waits `factor` times the latency beyond `quickMs`. */
const LOAD = { quickMs: 100, factor: 4 }
const FIRST_RETRY_MS = 500
const PAUSE_MS_MAX = 8000

/** The contract libraries refuse all reads like this until a new network's first ledger has run, which emits no event. */
const TOO_EARLY = 'the state is not migrated yet'

/** True if the contract has refused a read, and would do so again on the same state. */
export const isRefusal = (error: unknown): error is HotPocketClientError =>
  error instanceof HotPocketClientError && error.code === 'contract_error' && !error.message.startsWith(TOO_EARLY)

/** A busy, lost or starting node causes these. */
const TRANSIENT = new Set(['busy', 'closed', 'timeout', 'contract_error'])

export class Refresher {
  private readonly work: (signal: AbortSignal) => Promise<void>
  private readonly report: (error: Error) => void
  /** True from `cancel` until the next `request`. */
  isCancelled = false
  /** The age of the oldest request that no successful run has covered, or null if there is none. */
  unserved: Age | null = null
  /** The same for the requests since the last run began. */
  #unstarted: Age | null = null
  /** Counts the requests, and those that a successful run has covered. */
  readonly #counts = { requested: 0, served: 0 }
  #waiter: { count: number; call(): void } | null = null
  #isDue = false
  #isStopped = false
  #running: AbortController | null = null
  #pause: ReturnType<typeof setTimeout> | undefined
  #lastLatencyMs = 0
  #failing: { sinceMs: number; count: number } | null = null

  /**
   * @param work is retried if it rejects
   * @param report gets the failures that the user should know of
   */
  constructor(work: (signal: AbortSignal) => Promise<void>, report: (error: Error) => void) {
    this.work = work
    this.report = report
  }

  /** Makes sure that a run begins after this call. */
  request(): void {
    this.#counts.requested++
    this.#unstarted ??= startAge()
    this.unserved ??= this.#unstarted
    this.isCancelled = false
    this.#isDue = true
    void this.#run()
  }

  /** Calls back once all requests so far are served, whatever comes later. It replaces an earlier callback. */
  afterRequested(call: () => void): void {
    this.#waiter = { count: this.#counts.requested, call }
    this.#wake()
  }

  #wake(): void {
    const waiter = this.#waiter
    if (waiter === null || waiter.count > this.#counts.served) return
    this.#waiter = null
    waiter.call()
  }

  /** Aborts the run under way, and forgets what was requested. */
  cancel(): void {
    this.isCancelled = true
    this.#isDue = false
    this.#running?.abort()
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#pause)
    this.cancel()
  }

  async #run(): Promise<void> {
    if (!this.#isDue || this.#isStopped || this.#running !== null || this.#pause !== undefined) return
    this.#isDue = false
    this.#running = new AbortController()
    const { signal } = this.#running
    const startMs = performance.now()
    const { requested } = this.#counts
    this.#unstarted = null
    const pauseMs = await this.work(signal).then(
      () => this.#succeeded(performance.now() - startMs),
      (error: Error) => (signal.aborted ? 0 : this.#failed(error, startMs))
    )
    if (!signal.aborted && this.#failing === null) {
      this.#counts.served = requested
      this.unserved = this.#unstarted
    }
    this.#wake()
    this.#running = null
    const resume = (): void => {
      this.#pause = undefined
      void this.#run()
    }
    if (pauseMs <= 0 || this.#isStopped) resume()
    else this.#pause = setTimeout(resume, Math.min(pauseMs, PAUSE_MS_MAX) * (0.5 + Math.random()))
  }

  /** Returns the pause. One slow read is no sign of load, since the first one may have started the contract. */
  #succeeded(latencyMs: number): number {
    const sustainedMs = Math.min(latencyMs, this.#lastLatencyMs)
    this.#lastLatencyMs = latencyMs
    this.#failing = null
    return LOAD.factor * (sustainedMs - LOAD.quickMs)
  }

  #failed(error: Error, startMs: number): number {
    this.#isDue = true
    this.#failing ??= { sinceMs: startMs, count: 0 }
    const isTransient = error instanceof HotPocketClientError && TRANSIENT.has(error.code)
    if (!isTransient || performance.now() - this.#failing.sinceMs >= PATIENCE_MS) this.report(error)
    return backoffAfter(this.#failing.count++, { firstMs: FIRST_RETRY_MS })
  }
}
