import { HotPocketClientError } from './errors.js'

export interface CallOptions {
  /** How long to wait for the answer, a reconnect included. The default is 60,000. */
  timeoutMs?: number
  /** Ends the wait. A request that was sent may still be executed. */
  signal?: AbortSignal
}

/** The default exceeds a contract's wall time, so that a failed execution is not reported as a timeout. */
const TIMEOUT_MS = 60_000
/** A longer timer would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1

/** Gives `work` a signal that aborts at the timeout, with the caller's signal, and when `work` has ended. */
export async function withDeadline<T>(options: CallOptions, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const { timeoutMs = TIMEOUT_MS, signal } = options
  const ending = new AbortController()
  const abort = () => ending.abort(new HotPocketClientError('aborted', 'the wait for the answer was aborted'))
  const expire = () => ending.abort(new HotPocketClientError('timeout', `no answer came within ${timeoutMs} ms`))
  const timer = setTimeout(expire, Math.min(timeoutMs, TIMER_MS_MAX))
  signal?.addEventListener('abort', abort)
  if (signal?.aborted) abort()
  try {
    ending.signal.throwIfAborted()
    return await work(ending.signal)
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
    ending.abort(null)
  }
}

/** Returns a function that creates signals which follow `signal`. Node.js warns of more than ten listeners on a signal. */
export function forkSignal(signal: AbortSignal): () => AbortSignal {
  const forks: AbortController[] = []
  signal.addEventListener('abort', () => {
    for (const fork of forks) fork.abort(signal.reason)
  })
  return () => {
    const fork = new AbortController()
    forks.push(fork)
    return signal.aborted ? signal : fork.signal
  }
}

export interface Waiter<Data, Result> {
  data: Data
  resolve(result: Result): void
  reject(error: unknown): void
}

/** Unsettled promises by key, in the order of their start. An entry leaves when it settles or its signal aborts. */
export class Waiters<Key, Data, Result> extends Map<Key, Waiter<Data, Result>> {
  wait(key: Key, data: Data, signal: AbortSignal): Promise<Result> {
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
