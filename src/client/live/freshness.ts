/**
 * Tells whether a live list or value is current, from its feed's last proof of life.
 *
 * After an interruption or `behind`, only a `progress` message with `isLive` ends the doubt. A new connection or an event
 * does not, since a node that is behind has both. Mere silence ends with any message: a busy stream has no `progress`.
 * If the missed events call for a read, the doubt lasts until its answer is shown.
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
const SILENT = 'the node is silent'

type Timer = ReturnType<typeof setTimeout>
type Doubt = { reason: string; isReported: boolean; notice: Timer; failure?: Timer }

export class Freshness {
  private readonly refresher: Refresher
  private readonly onStale: ((reason: string | null) => void) | undefined
  private readonly onError: () => void
  /** Set once a doubt about the feed has lasted for `PATIENCE_MS`. */
  error: Error | undefined
  #doubt: Doubt | null = null
  #nextCheck: Timer | undefined
  #silence = startAge()
  /** The time since the last message, counted in checks, because some systems' monotonic clocks include a sleep. */
  #awakeMs = 0
  /** True while the feed is live again, and only a read is missing. */
  #isRecovering = false
  #isStopped = false

  /** @param onError is called when `error` has changed */
  constructor(refresher: Refresher, onStale: ((reason: string | null) => void) | undefined, onError: () => void) {
    this.refresher = refresher
    this.onStale = onStale
    this.onError = onError
    this.#check()
  }

  /** For the reads. Whoever has `onStale` accepts stale data, and hears of it before it is shown. */
  get onCutOff(): ReadOptions['onCutOff'] {
    return this.onStale && (({ ageMs }) => this.reportCutOff(describeCutOff(ageMs)))
  }

  reportCutOff(reason = 'the node is cut off from its network'): void {
    if (!this.#isStopped) this.#report(this.#beginDoubt(reason, 0))
  }

  /** Call this after the messages have been applied, so that old rows never pass for current ones. */
  take(messages: readonly StreamMessage[], age: Age = startAge()): void {
    if (this.#isStopped) return
    this.#silence = age
    this.#awakeMs = 0
    for (const message of messages) {
      if (message.type === 'behind') this.doubt(message.reason)
      else if (message.type === 'progress' && message.isLive) this.#confirm()
      else if (message.type === 'progress' && (this.#cause ?? SILENT) === SILENT) this.doubt('the node is behind')
    }
    if (this.#cause === SILENT) this.#confirm()
  }

  #check(): void {
    this.#nextCheck = setTimeout(() => this.#check(), CHECK_MS)
    this.#awakeMs += CHECK_MS
    const [silentMs, unreadMs] = [this.#silence(), this.refresher.unserved?.() ?? 0]
    if (silentMs >= SILENCE_MS) this.doubt(this.#cause ?? SILENT, silentMs)
    else if (unreadMs >= SILENCE_MS && this.#doubt === null) {
      // A slow read may yet succeed, and the refresher reports one that fails.
      this.#beginDoubt('the node does not answer a read', unreadMs)
      this.#confirm()
    }
  }

  /** @param agoMs for how long the cause has lasted already */
  doubt(reason: string, agoMs = 0): void {
    if (this.#isStopped) return
    const doubt = this.#beginDoubt(reason, agoMs)
    const fail = (): void => {
      this.error = new HotPocketClientError('timeout', `the data may be out of date: ${doubt.reason}`)
      this.onError()
    }
    doubt.failure ??= setTimeout(fail, PATIENCE_MS - Math.min(agoMs, this.#awakeMs))
  }

  #beginDoubt(reason: string, agoMs: number): Doubt {
    this.#isRecovering = false
    const report = (): void => this.#report(doubt)
    const graceMs = Math.min(GRACE_MS, Math.max(0, SILENCE_MS + GRACE_MS - agoMs))
    const doubt = this.#doubt ?? { reason, isReported: false, notice: setTimeout(report, graceMs) }
    this.#doubt = Object.assign(doubt, { reason })
    return doubt
  }

  #report(doubt: Doubt): void {
    if (doubt.isReported) return
    doubt.isReported = true
    notify(this.onStale, doubt.reason)
  }

  stop(): void {
    this.#isStopped = true
    for (const timer of [this.#nextCheck, this.#doubt?.notice, this.#doubt?.failure]) clearTimeout(timer)
    this.#doubt = null
  }

  /** What is wrong with the feed. */
  get #cause(): string | undefined {
    return this.#isRecovering ? undefined : this.#doubt?.reason
  }

  #confirm(): void {
    if (this.#cause === undefined || this.#silence() >= SILENCE_MS) return
    this.#isRecovering = true
    this.refresher.afterRequested(() => this.#isRecovering && this.#endDoubt())
  }

  #endDoubt(): void {
    const [doubt, error] = [this.#doubt, this.error]
    if (doubt === null) return
    for (const timer of [doubt.notice, doubt.failure]) clearTimeout(timer)
    this.#doubt = null
    this.error = undefined
    if (error !== undefined) this.onError()
    if (doubt.isReported && !this.#isStopped) notify(this.onStale, null)
  }
}
