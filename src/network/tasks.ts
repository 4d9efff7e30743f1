import type { Logger } from 'pino'
import { NetworkError } from './errors.ts'
import { createStopper } from './wire/deadline.ts'

/**
 * Tracks the network layer's background promises and timers, so that `stop` can abort them all with one signal and wait
 * until they have finished.
 */
export class Tasks {
  readonly #log: Logger
  readonly #stopping = createStopper()
  readonly #running = new Set<Promise<unknown>>()
  readonly signal = this.#stopping.signal

  constructor(log: Logger) {
    this.#log = log
  }

  /** `stop` waits for this work, so the work must end soon after `signal`. */
  run(work: Promise<unknown>): void {
    const tracked = work
      .catch((error: unknown) => this.#log.debug({ err: error }, 'an exchange with a peer broke off'))
      .finally(() => this.#running.delete(tracked))
    this.#running.add(tracked)
  }

  every(intervalMs: number, work: () => void): void {
    const timer = setInterval(work, intervalMs)
    this.onStop(() => clearInterval(timer))
  }

  onStop(cleanUp: () => void): void {
    this.signal.addEventListener('abort', cleanUp, { once: true })
  }

  throwIfStopped(): void {
    if (this.signal.aborted) throw new NetworkError('not-started', 'the network is not running')
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the node stops'))
    await Promise.allSettled(this.#running)
  }
}
