/**
 * Timeouts and cancellation for the client's calls. `withDeadline` gives each call an `Ending`, which is a lightweight
 * AbortSignal, and `Waiters` holds the promises that wait for a reply.
 */
import { LightSignal, type Signal } from '../base/util/light-signal.ts'
import { HotPocketClientError } from './errors.ts'

/** The options that all calls have. */
export interface CallOptions {
  /**
   * How long to wait for the answer, including any reconnect. The default is 60,000, plus the time for which the client
   * holds a signed request back to keep the node's `pubmaxcpm`, and the time in which a large message moves.
   */
  timeoutMs?: number
  /** @internal With true, a chosen `timeoutMs` does not count the time in which a large message moves either. */
  excusesTransfers?: boolean | undefined
  /** Ends the wait when it is aborted. A request that was sent may still run. */
  signal?: AbortSignal
}

/** The default exceeds a contract's wall time, so that a failed execution is not reported as a timeout. */
export const TIMEOUT_MS = 60_000
/** A longer timer would fire immediately. */
export const TIMER_MS_MAX = 2 ** 31 - 1

/** A transfer that began just before a timeout must not be followed by a timer every millisecond. */
export const EXTENSION_MIN_MS = 50

/** The signal of one call. */
export interface Ending extends Signal {
  /** Set by a part that holds the call back on purpose: for how long it has done so. */
  heldMs?: () => number
  /** For how long large messages have moved on the call's connections. */
  movedMs?: (() => number) | undefined
  /** Adds to the call's error what its nodes have said about themselves. */
  explain?: (error: unknown) => void
}

class CallEnding extends LightSignal implements Ending {
  heldMs?: () => number
  movedMs?: (() => number) | undefined
  explain?: (error: unknown) => void
  timer: ReturnType<typeof setTimeout> | undefined

  /** The caller's signal calls this. */
  handleEvent(): void {
    this.abort(new HotPocketClientError('aborted', 'the wait for the answer was aborted'))
  }
}

/**
 * A timeout that the caller has chosen is kept. The default one is there to notice a network that does not answer, so it
 * does not count the time for which the client itself has held the call back, or a large message has moved.
 *
 * @param grantedMs the time that was added so far
 */
function expire(ending: CallEnding, options: CallOptions, grantedMs: number): void {
  const { timeoutMs: chosenMs, excusesTransfers = chosenMs === undefined } = options
  const heldMs = Math.floor(ending.heldMs?.() ?? 0)
  const excusedMs = (chosenMs === undefined ? heldMs : 0) + (excusesTransfers ? Math.ceil(ending.movedMs?.() ?? 0) : 0)
  if (excusedMs > grantedMs) {
    ending.timer = setTimeout(
      expire,
      Math.max(excusedMs - grantedMs, ending.movedMs?.() ? EXTENSION_MIN_MS : 0),
      ending,
      options,
      excusedMs
    )
    return
  }
  const held = `; the request waited ${heldMs} ms for the node's rate limit (pubmaxcpm): raise that or timeoutMs, or send fewer`
  const cause = chosenMs !== undefined && heldMs > 0 ? held : ''
  ending.abort(new HotPocketClientError('timeout', `no answer came within ${chosenMs ?? TIMEOUT_MS} ms${cause}`))
}

/** Gives `work` a signal that aborts at the timeout, with the caller's signal, and with null when `work` has ended. */
export async function withDeadline<T>(
  options: CallOptions,
  work: (signal: Ending) => Promise<T>,
  transfers?: { stopwatch(): () => number }
): Promise<T> {
  const { timeoutMs, signal } = options
  const ending = new CallEnding()
  ending.movedMs = transfers?.stopwatch()
  ending.timer = setTimeout(expire, Math.min(timeoutMs ?? TIMEOUT_MS, TIMER_MS_MAX), ending, options, 0)
  signal?.addEventListener('abort', ending)
  if (signal?.aborted) ending.handleEvent()
  try {
    ending.throwIfAborted()
    return await work(ending)
  } catch (error) {
    ending.explain?.(error)
    throw error
  } finally {
    clearTimeout(ending.timer)
    signal?.removeEventListener('abort', ending)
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

class Waiter<Key, Data, Result> {
  private readonly entries: Map<Key, unknown>
  private readonly key: Key
  readonly data: Data
  private readonly signal: Ending
  private readonly fulfil: (result: Result) => void
  private readonly fail: (error: unknown) => void
  readonly #onAbort: () => void

  constructor(
    entries: Map<Key, unknown>,
    key: Key,
    data: Data,
    signal: Ending,
    fulfil: (result: Result) => void,
    fail: (error: unknown) => void
  ) {
    this.entries = entries
    this.key = key
    this.data = data
    this.signal = signal
    this.fulfil = fulfil
    this.fail = fail
    this.#onAbort = () => this.reject(signal.reason)
    signal.addEventListener('abort', this.#onAbort)
  }

  resolve(result: Result): void {
    this.#leave()
    this.fulfil(result)
  }

  reject(error: unknown): void {
    this.#leave()
    this.fail(error)
  }

  #leave(): void {
    this.entries.delete(this.key)
    this.signal.removeEventListener('abort', this.#onAbort)
  }
}

/** Unsettled promises by key, in the order of their start. An entry leaves when it settles or its signal aborts. */
export class Waiters<Key, Data, Result> extends Map<Key, Waiter<Key, Data, Result>> {
  wait(key: Key, data: Data, signal: Ending): Promise<Result> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      this.set(key, new Waiter(this, key, data, signal, resolve, reject))
    })
  }

  rejectAll(error: unknown): void {
    for (const waiter of this.values()) waiter.reject(error)
  }
}
