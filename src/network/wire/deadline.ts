/**
 * Timeouts and cancellation for network operations, as AbortSignals. They run on the clock of active-clock.ts, so time
 * in which this process was stalled does not count against a peer.
 */

import { setMaxListeners } from 'node:events'
import { combineFailures } from '../../base/net/proxy-tunnel.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { TimeCredit } from '../../base/util/rates/pace.ts'

/** A transfer's earlier bytes pay for a pause of three timeouts, and at most for this. */
const CREDIT_MAX_MS = 60_000
/** A step of a handshake may take this many times as long as all steps before it. */
const STEP_FACTOR = 8
/** A whole handshake gets at most this much more than its first step. */
export const HANDSHAKE_SLACK_MAX_MS = 45_000

/** A signal that aborts with its parent or after a time on the active clock. `clear` removes its timer and listener. */
export class Deadline {
  readonly #controller = new AbortController()
  readonly #timeoutMs: number
  readonly #parent: AbortSignal | undefined
  readonly #onParent = (): void => this.#controller.abort(this.#parent?.reason)
  readonly #fixed: boolean
  #timer: NodeJS.Timeout | undefined
  #dueMs = Number.POSITIVE_INFINITY
  #slackMs: (() => number) | undefined
  #credit: TimeCredit | undefined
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

  /** Adds the time that `slackMs` returns when the deadline is due. */
  allowing(slackMs: () => number): this {
    this.#slackMs = slackMs
    return this
  }

  /** Keeps the deadline from passing while bytes move at an honest link's pace. */
  earn(bytes: number): void {
    this.#credit ??= new TimeCredit(Math.min(3 * this.#timeoutMs, CREDIT_MAX_MS))
    this.#credit.earn(bytes, activeNow())
  }

  clear(): void {
    clearTimeout(this.#timer)
    this.#parent?.removeEventListener('abort', this.#onParent)
  }

  [Symbol.dispose](): void {
    this.clear()
  }

  #wait(waitMs: number): void {
    this.#timer = setTimeout(() => {
      const leftMs = Math.max(this.#dueMs, this.#credit?.untilMs ?? 0) + (this.#slackMs?.() ?? 0) - activeNow()
      if (leftMs > 1) return this.#wait(leftMs)
      this.timedOut = true
      this.#controller.abort(new Error(`no answer in ${this.#timeoutMs} ms`))
    }, waitMs)
    this.#timer.unref()
  }
}

/** Gives `work` a signal that aborts after a time on the active clock, or with its parent. */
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

/**
 * The deadline of a handshake on a link whose delay is not known yet. Each completed step extends it by a multiple of
 * the time so far. A dead address thus fails after `timeoutMs`, and a distant one gets what it needs.
 */
export class HandshakeDeadline extends Deadline {
  readonly #startMs = activeNow()
  #proxyFailure: ProxyFailure | null = null

  constructor(timeoutMs: number, parent?: AbortSignal) {
    super(timeoutMs, parent, true)
  }

  readonly onProgress = (event?: unknown): void => {
    if (event instanceof ProxyFailure) {
      this.#proxyFailure = event
      return
    }
    const slackMs = Math.min(STEP_FACTOR * (activeNow() - this.#startMs), HANDSHAKE_SLACK_MAX_MS)
    this.allowing(() => slackMs)
  }

  /** Adds the proxy's failure to the error of a dial that has run out of time. */
  explain(error: unknown): unknown {
    return this.signal.aborted && this.#proxyFailure ? combineFailures(error, this.#proxyFailure.error) : error
  }
}

/** Tells a dial's `onProgress` that the proxy has failed, while the direct attempt goes on. */
export class ProxyFailure extends Event {
  readonly error: unknown

  constructor(error: unknown) {
    super('proxy:failure')
    this.error = error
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
