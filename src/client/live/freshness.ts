/**
 * Tells whether a live list or value is current, from its feed's last proof of life.
 *
 * Ages are polled, and not left to one long timer, which would stand still while the device sleeps.
 * Age alone gives only a notice. An error needs a feed that has failed for `PATIENCE_MS` while the device was awake.
 */
import { describeCutOff } from '../../base/model/cut-off.ts'
import { type Age, startAge } from '../age.ts'
import { HotPocketClientError } from '../errors.ts'
import type { StreamMessage } from '../events/messages.ts'
import type { ReadOptions } from '../reading.ts'
import { notify } from './host.ts'
import { PATIENCE_MS, type Refresher } from './refresher.ts'

/** A reconnect or a failover that takes less than this is not reported. */
const GRACE_MS = 4000
/** A node sends a heartbeat every 15 to 16 seconds. */
const SILENCE_MS = 21_000
const CHECK_MS = 1000

type State =
  | 'current'
  /** No message has come for too long. Any message ends this, because a busy stream has no `progress`. */
  | 'silent'
  /**
   * The feed is lost, or its node is behind or cut off. Only `progress` with `isLive` ends this. A new connection or an
   * event does not, since a node that is behind has both.
   */
  | 'interrupted'
  /** The feed is live, but the reads that were requested so far are not yet shown. */
  | 'reading'
  | 'stopped'

type Timer = ReturnType<typeof setTimeout>
/** Lasts from leaving `current` until the return to it, so that its timers run on across the states between. */
type Doubt = { reason: string; isReported: boolean; notice: Timer; failure?: Timer }

export class Freshness {
  /** Set once a doubt about the feed has lasted for `PATIENCE_MS`. */
  error: Error | undefined
  readonly #refresher: Refresher
  readonly #onStale: ((reason: string | null) => void) | undefined
  readonly #onError: () => void
  #state: State = 'current'
  #doubt: Doubt | undefined
  #nextCheck: Timer | undefined
  #silence = startAge()
  /** The time since the last message, counted in checks, because some systems' monotonic clocks include a sleep. */
  #awakeMs = 0

  /** @param onError is called when `error` has changed */
  constructor(refresher: Refresher, onStale: ((reason: string | null) => void) | undefined, onError: () => void) {
    this.#refresher = refresher
    this.#onStale = onStale
    this.#onError = onError
    this.#check()
  }

  /** For the reads. Whoever has `onStale` accepts stale data, and hears of it before it is shown. */
  get onCutOff(): ReadOptions['onCutOff'] {
    return this.#onStale && (({ ageMs }) => this.reportCutOff(describeCutOff(ageMs)))
  }

  reportCutOff(reason = 'the node is cut off from its network'): void {
    if (this.#state !== 'stopped') this.#report(this.#enter('interrupted', reason, 0))
  }

  interrupt(reason: string): void {
    if (this.#state !== 'stopped') this.#failLater(this.#enter('interrupted', reason, 0), 0)
  }

  /** Call this after the messages have been applied, so that old rows never pass for current ones. */
  take(messages: readonly StreamMessage[], age: Age = startAge()): void {
    this.#silence = age
    this.#awakeMs = 0
    for (const message of messages) {
      if (message.type === 'behind') this.interrupt(message.reason)
      if (message.type !== 'progress') continue
      if (message.isLive) this.#feedIsLive()
      // An interruption keeps its own reason, which says more.
      else if (this.#state !== 'interrupted') this.interrupt('the node is behind')
    }
    if (this.#state === 'silent') this.#feedIsLive()
  }

  stop(): void {
    this.#state = 'stopped'
    for (const timer of [this.#nextCheck, this.#doubt?.notice, this.#doubt?.failure]) clearTimeout(timer)
  }

  #check(): void {
    this.#nextCheck = setTimeout(() => this.#check(), CHECK_MS)
    this.#awakeMs += CHECK_MS
    const silentMs = this.#silence()
    const unreadMs = this.#refresher.unserved?.() ?? 0
    if (silentMs >= SILENCE_MS) {
      if (this.#state !== 'interrupted') this.#enter('silent', 'the node is silent', silentMs)
      this.#failLater(this.#doubt as Doubt, silentMs)
    } else if (unreadMs >= SILENCE_MS && this.#state === 'current') {
      // This gives only a notice. A slow read may yet succeed, and the refresher reports one that fails.
      this.#enter('reading', 'the node does not answer a read', unreadMs)
      this.#awaitReads()
    }
  }

  /** @param agoMs for how long the cause has lasted already */
  #enter(state: State, reason: string, agoMs: number): Doubt {
    const graceMs = Math.min(GRACE_MS, Math.max(0, SILENCE_MS + GRACE_MS - agoMs))
    const doubt: Doubt = this.#doubt ?? {
      reason,
      isReported: false,
      notice: setTimeout(() => this.#report(doubt), graceMs)
    }
    doubt.reason = reason
    this.#doubt = doubt
    this.#state = state
    return doubt
  }

  #report(doubt: Doubt): void {
    if (doubt.isReported) return
    doubt.isReported = true
    notify(this.#onStale, doubt.reason)
  }

  #failLater(doubt: Doubt, agoMs: number): void {
    const fail = (): void => {
      this.error = new HotPocketClientError('timeout', `the data may be out of date: ${doubt.reason}`)
      this.#onError()
    }
    doubt.failure ??= setTimeout(fail, PATIENCE_MS - Math.min(agoMs, this.#awakeMs))
  }

  #feedIsLive(): void {
    const wasDown = this.#state === 'silent' || this.#state === 'interrupted'
    // A message that has come through an untrusted node may itself be too old.
    if (wasDown && this.#silence() < SILENCE_MS) this.#awaitReads()
  }

  #awaitReads(): void {
    this.#state = 'reading'
    this.#refresher.afterRequested(() => this.#state === 'reading' && this.#becomeCurrent())
  }

  #becomeCurrent(): void {
    const { notice, failure, isReported } = this.#doubt as Doubt
    const hadError = this.error !== undefined
    clearTimeout(notice)
    clearTimeout(failure)
    this.#doubt = undefined
    this.error = undefined
    this.#state = 'current'
    if (hadError) this.#onError()
    // That callback may have closed the list.
    if (isReported && this.#state === 'current') notify(this.#onStale, null)
  }
}
