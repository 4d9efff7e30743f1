/**
 * Cancellation for work that is done once for each request. In Node.js, a real AbortSignal with one listener takes as
 * long as several hashes, and each has a hidden class of its own, which slows the code that it passes through.
 */

/** The part of AbortSignal that a wait needs. A real one fits too. */
export interface Signal {
  readonly aborted: boolean
  readonly reason: unknown
  throwIfAborted(): void
  addEventListener(type: 'abort', listener: () => void): void
  removeEventListener(type: 'abort', listener: () => void): void
}

/** A signal and its controller in one. A listener must not throw. */
export class LightSignal implements Signal {
  aborted = false
  reason: unknown
  #listeners: (() => void)[] = []

  abort(reason?: unknown): void {
    if (this.aborted) return
    this.aborted = true
    this.reason = reason
    for (const listener of this.#listeners) listener()
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason
  }

  addEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.push(listener)
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners = this.#listeners.filter((other) => other !== listener)
  }
}

/** Returns a real signal that follows `signal`. Its listener stays, so `signal` must not outlive its request. */
export function toAbortSignal(signal: Signal): AbortSignal {
  const controller = new AbortController()
  const abort = (): void => controller.abort(signal.reason)
  if (signal.aborted) abort()
  else signal.addEventListener('abort', abort)
  return controller.signal
}
