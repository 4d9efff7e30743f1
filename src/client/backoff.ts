import { backoffAfter, pause } from '../base/util/pause.ts'

/** A connection that lasts this long resets the backoff. */
const GOOD_CONNECTION_MS = 5_000
/** The factor by which the reconnect delay grows. */
const DELAY_GROWTH = 1.5

/**
 * The delays between a client's attempts to reconnect. They grow exponentially, which adds about a third to a node's
 * downtime. Half of each delay is jitter, so that users do not all reconnect together.
 */
export class ReconnectBackoff {
  private readonly delays: { minDelayMs: number; maxDelayMs: number }
  #attempts = 0
  #openedAtMs = 0

  constructor(delays: { minDelayMs: number; maxDelayMs: number }) {
    this.delays = delays
  }

  opened(): void {
    this.#openedAtMs = Date.now()
  }

  lost(): void {
    if (Date.now() - this.#openedAtMs >= GOOD_CONNECTION_MS) this.#attempts = 0
  }

  /** Resolves after the next delay, or at the abort. */
  wait(signal: AbortSignal): Promise<void> {
    const { minDelayMs: firstMs, maxDelayMs: mostMs } = this.delays
    const delayMs = backoffAfter(Math.min(this.#attempts++, 40), { firstMs, mostMs, factor: DELAY_GROWTH })
    return pause(delayMs / 2 + (Math.random() * delayMs) / 2, signal)
  }
}
