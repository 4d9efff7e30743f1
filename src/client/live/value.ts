/** Keeps the answer of a read current by repeating the read after events. It suits sums and other derived values. */
import type { StreamMessage } from '../events/messages.ts'
import type { OpenFeed } from '../events/subscriptions.ts'
import type { Message } from '../frames.ts'
import { Freshness } from './freshness.ts'
import { findTab, type LiveHost, notify, withRereads } from './host.ts'
import { isRefusal, Refresher } from './refresher.ts'

/** What a live value shows. */
export interface ValueSnapshot<Value> {
  /** The last answer. It is missing before the first one, and while the contract refuses the read. */
  value?: Value | undefined
  /** The contract's refusal, or why the value is out of date. A busy or lost node counts only after 30 seconds. */
  error?: Error | undefined
}

/** The options of `liveValue`. */
export interface LiveValueOptions<Value> {
  /** Gets each answer or error. */
  onChange(snapshot: ValueSnapshot<Value>): void
  /** Gets a reason when the value may be out of date, and null when it is current again, as for a live list. */
  onStale?: ((reason: string | null) => void) | undefined
  /** The topics of the events that can change the answer. The default is all. */
  topics?: readonly string[] | undefined
}

/** What `liveValue` returns. */
export class LiveValue<Value = unknown> {
  readonly #options: LiveValueOptions<Value>
  readonly #refresher: Refresher
  readonly #feed: OpenFeed
  readonly #freshness: Freshness
  #snapshot: ValueSnapshot<Value> | null = null
  #isSubscribed = false
  #waitsForTab = false

  /** @internal */
  constructor(host: LiveHost, read: Message, options: LiveValueOptions<Value>) {
    this.#options = options
    const report = (error: Error): void => this.#show({ value: this.#snapshot?.value, error })
    this.#refresher = new Refresher((signal) => this.#read(host, read, signal), report)
    this.#feed = host.follow({
      topics: withRereads(options.topics ?? ['*']),
      read: null,
      take: (messages, _, age) => {
        this.#take(messages)
        this.#freshness.take(messages, age)
      },
      interrupt: (reason) => this.#freshness.interrupt(reason),
      fail: (error) => {
        this.close()
        if (error.code !== 'aborted') report(error)
      }
    })
    this.#freshness = new Freshness(this.#refresher, options.onStale, () => this.#show(this.#snapshot))
    findTab()?.addEventListener('visibilitychange', this.#resume)
  }

  /** Reads again, for a change that has no event. */
  readonly reread = (): void => {
    if (this.#isSubscribed) this.#refresher.request()
  }

  /** Stops reading. Closing the client does the same. */
  readonly close = (): void => {
    findTab()?.removeEventListener('visibilitychange', this.#resume)
    this.#freshness.stop()
    this.#refresher.stop()
    this.#feed.end()
  }

  readonly #resume = (): void => {
    if (this.#waitsForTab) this.#refresher.request()
  }

  /** The first read waits for the subscription, so that no change falls between the two. */
  #take(messages: StreamMessage[]): void {
    // After a fork, a read under way may wait for a ledger that has been undone.
    if (messages.some(({ type }) => type === 'gap')) this.#refresher.cancel()
    else if (this.#isSubscribed && !messages.some(({ type }) => type === 'event' || type === 'withheld')) return
    this.#isSubscribed = true
    this.#refresher.request()
  }

  async #read(host: LiveHost, read: Message, signal: AbortSignal): Promise<void> {
    this.#waitsForTab = this.#snapshot !== null && findTab()?.hidden === true
    if (this.#waitsForTab) return
    const snapshot = await host.read(read, signal, this.#freshness.onCutOff).then(
      (value) => ({ value: value as Value }),
      (error: unknown) => (isRefusal(error) ? { error } : Promise.reject(error))
    )
    if (!signal.aborted) this.#show(snapshot)
  }

  #show(snapshot: ValueSnapshot<Value> | null): void {
    this.#snapshot = snapshot
    const error = snapshot?.error ?? this.#freshness.error
    const shown = error === undefined ? snapshot : { ...snapshot, error }
    if (shown !== null) notify(this.#options.onChange, shown)
  }
}
