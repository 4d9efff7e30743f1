/**
 * Timeouts and cancellation for network operations, as AbortSignals. They run on the clock of active-clock.ts, so time
 * in which this process was stalled does not count against a peer.
 */

import { setMaxListeners } from 'node:events'
import { activeNow } from '../../base/active-clock.js'

/** A signal that aborts with its parent or after a time on the active clock. `clear` removes its timer and listener. */
export class Deadline {
  readonly #controller = new AbortController()
  readonly #timeoutMs: number
  readonly #parent: AbortSignal | undefined
  readonly #onParent = (): void => this.#controller.abort(this.#parent?.reason)
  readonly #fixed: boolean
  #timer: NodeJS.Timeout | undefined
  #dueMs = Number.POSITIVE_INFINITY
  timedOut = false

  /** `timeoutMs` may be Infinity. A fixed deadline is not moved by `refresh`. */
  constructor(timeoutMs: number, parent?: AbortSignal, fixed = false) {
    this.#timeoutMs = timeoutMs
    this.#parent = parent
    this.#fixed = fixed
    if (parent?.aborted === true) this.#controller.abort(parent.reason)
    else parent?.addEventListener('abort', this.#onParent, { once: true })
    if (timeoutMs === Number.POSITIVE_INFINITY) return
    this.#dueMs = activeNow() + timeoutMs
    this.#wait(timeoutMs)
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Restarts the timeout after progress. */
  refresh(): void {
    if (this.#fixed || this.signal.aborted || this.#timer === undefined) return
    this.#dueMs = activeNow() + this.#timeoutMs
    this.#timer.refresh()
  }

  clear(): void {
    clearTimeout(this.#timer)
    this.#parent?.removeEventListener('abort', this.#onParent)
  }

  #wait(waitMs: number): void {
    this.#timer = setTimeout(() => {
      const leftMs = this.#dueMs - activeNow()
      if (leftMs > 1) return this.#wait(leftMs)
      this.timedOut = true
      this.#controller.abort(new Error(`no answer in ${this.#timeoutMs} ms`))
    }, waitMs)
    this.#timer.unref()
  }
}

/**
 * Gives `work` a signal that aborts after a time or with its parent. `AbortSignal.timeout` cannot be used: on Node.js
 * 20 it is garbage-collected inside `AbortSignal.any` and never fires.
 */
export async function withDeadline<T>(
  timeoutMs: number,
  parent: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>
): Promise<T> {
  const deadline = new Deadline(timeoutMs, parent, true)
  try {
    return await work(deadline.signal)
  } finally {
    deadline.clear()
  }
}

/** An AbortController without the warning about many listeners. Their number is bounded elsewhere. */
export function createStopper(): AbortController {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}

/** Settles as `work` does, or rejects with the signal's reason as soon as the signal ends. */
export function raceAbort<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason)
    if (signal.aborted) onAbort()
    else signal.addEventListener('abort', onAbort, { once: true })
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}
