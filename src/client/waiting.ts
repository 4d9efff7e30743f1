import { HotPocketClientError } from './errors.js'

export interface CallOptions {
  /** How long to wait for the answer, a reconnect included. The default is 60,000. */
  timeoutMs?: number
  /** Ends the wait. A request that was sent may still be executed. */
  signal?: AbortSignal
}

/** The default exceeds a contract's wall time, so that a failed execution is not reported as a timeout. */
export const TIMEOUT_MS = 60_000
/** A longer timer would fire at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1

/** The part of AbortSignal that a wait needs. */
export interface Ending {
  readonly aborted: boolean
  readonly reason: unknown
  throwIfAborted(): void
  addEventListener(type: 'abort', listener: () => void): void
  removeEventListener(type: 'abort', listener: () => void): void
}

/** Making and aborting a real AbortSignal would cost more than all the rest of a request. */
class CallEnding implements Ending {
  aborted = false
  reason: unknown
  #listeners: (() => void)[] = []

  abort(reason: unknown): void {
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

/** Gives `work` a signal that aborts at the timeout, with the caller's signal, and with null when `work` has ended. */
export async function withDeadline<T>(options: CallOptions, work: (signal: Ending) => Promise<T>): Promise<T> {
  const { timeoutMs = TIMEOUT_MS, signal } = options
  const ending = new CallEnding()
  const abort = () => ending.abort(new HotPocketClientError('aborted', 'the wait for the answer was aborted'))
  const expire = () => ending.abort(new HotPocketClientError('timeout', `no answer came within ${timeoutMs} ms`))
  const timer = setTimeout(expire, Math.min(timeoutMs, TIMER_MS_MAX))
  signal?.addEventListener('abort', abort)
  if (signal?.aborted) abort()
  try {
    ending.throwIfAborted()
    return await work(ending)
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
    ending.abort(null)
  }
}

/** Returns a function that creates real signals which follow `signal`, one for each listener. */
export function forkSignal(signal: Ending): () => AbortSignal {
  const forks: AbortController[] = []
  signal.addEventListener('abort', () => {
    for (const fork of forks) fork.abort(signal.reason)
  })
  return () => {
    const fork = new AbortController()
    forks.push(fork)
    return signal.aborted ? AbortSignal.abort(signal.reason) : fork.signal
  }
}

export interface Waiter<Data, Result> {
  data: Data
  resolve(result: Result): void
  reject(error: unknown): void
}

/** Unsettled promises by key, in the order of their start. An entry leaves when it settles or its signal aborts. */
export class Waiters<Key, Data, Result> extends Map<Key, Waiter<Data, Result>> {
  wait(key: Key, data: Data, signal: Ending): Promise<Result> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      const leaving =
        <Value>(settle: (value: Value) => void) =>
        (value: Value) => {
          this.delete(key)
          signal.removeEventListener('abort', abort)
          settle(value)
        }
      const abort = () => leaving(reject)(signal.reason)
      signal.addEventListener('abort', abort)
      this.set(key, { data, resolve: leaving(resolve), reject: leaving(reject) })
    })
  }

  rejectAll(error: unknown): void {
    for (const waiter of this.values()) waiter.reject(error)
  }
}
