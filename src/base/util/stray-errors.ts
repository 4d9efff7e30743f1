/**
 * Decides what a stray error costs: an uncaught exception or an unhandled rejection. Most come from a forgotten `catch`
 * in a library, on a path that any caller can reach, so a node that stopped on each could be stopped by anybody.
 *
 * A stray error is therefore logged and counted. It stops the node only in these cases:
 * - The node has opened no port yet, so no caller has caused it, and the start might never finish.
 * - It comes from a part without which the node must not go on.
 * - A flood of them lasts for a minute, although the node has shut out untrusted peers at its beginning.
 */

import type { Logger } from 'pino'
import { LOG_EVENT } from './log-events.ts'
import { toError } from './thrown.ts'

const WINDOW_MS = 10_000
/** This many errors in a window are a flood. */
const FLOOD_ERRORS = 100
/** A flood through this many windows in a row stops the node. */
const FLOOD_WINDOWS = 6
const LOGGED_PER_WINDOW = 5
const TEXT_MAX = 200

/** What a node knows about its stray errors. */
export interface StrayErrorPolicy {
  isFatal(error: Error): boolean
  /** Takes away, for this long, the means by which strangers could keep a flood going. */
  onFlood(ms: number): void
}

/** The stray errors of one process, which may start its node several times. */
export class StrayErrors {
  count = 0
  /** The text is printable ASCII, because it may quote a peer. */
  last: { text: string; atMs: number } | null = null
  /** Resolves with the error after which the node must stop. */
  readonly fatal: Promise<Error>
  readonly #log: Logger
  readonly #isStrict: boolean
  #policy: StrayErrorPolicy | null = null
  #stop: ((error: Error) => void) | null = null
  #window = { startMs: Number.NEGATIVE_INFINITY, errors: 0, floodsBefore: 0 }

  /** @param isStrict every stray error stops the node, as tests want it */
  constructor(log: Logger, isStrict = false) {
    this.#log = log
    this.#isStrict = isStrict
    this.fatal = new Promise((resolve) => {
      this.#stop = resolve
    })
  }

  /** Until this call, every stray error is fatal. */
  tolerate(policy: StrayErrorPolicy): void {
    if (!this.#isStrict) this.#policy = policy
  }

  readonly report = (thrown: unknown): void => {
    const error = toError(thrown)
    this.count++
    const text = `${error.name}: ${error.message}`.slice(0, TEXT_MAX).replace(/[^ -~]/g, '?')
    this.last = { text, atMs: Date.now() }
    const { errors, floodsBefore } = this.#countInWindow()
    const policy = this.#policy
    const isFlood = errors === FLOOD_ERRORS
    if (policy === null || policy.isFatal(error)) this.#fail(error, 'the node stops after an unexpected error')
    else if (isFlood && floodsBefore + 1 >= FLOOD_WINDOWS)
      this.#fail(error, 'the node stops after a flood of unexpected errors')
    else if (isFlood) {
      this.#log.error('too many unexpected errors: only validators and configured peers are served for a minute')
      // An exception within the process's handler of exceptions would end the process.
      queueMicrotask(() => policy.onFlood(FLOOD_WINDOWS * WINDOW_MS))
    } else if (errors <= LOGGED_PER_WINDOW) {
      this.#log.error(
        { err: error, event: LOG_EVENT.strayError },
        'an unexpected error occurred, and the node keeps running'
      )
    }
  }

  #countInWindow(): { errors: number; floodsBefore: number } {
    const nowMs = performance.now()
    const { startMs, errors, floodsBefore } = this.#window
    if (nowMs - startMs >= WINDOW_MS) {
      const isFloodGoingOn = errors >= FLOOD_ERRORS && nowMs - startMs < 2 * WINDOW_MS
      this.#window = { startMs: nowMs, errors: 0, floodsBefore: isFloodGoingOn ? floodsBefore + 1 : 0 }
    }
    this.#window.errors++
    return this.#window
  }

  #fail(error: Error, words: string): void {
    if (this.#stop === null) return
    this.#log.fatal({ err: error, event: LOG_EVENT.strayError }, words)
    this.#stop(error)
    this.#stop = null
  }
}
