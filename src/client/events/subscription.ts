/**
 * The async iterator that `client.subscribe` gives to an application. It buffers the messages of its `Feed`, pauses the
 * feed while the application falls behind, and runs the callbacks in order with the events.
 */
import { BAD_CURSOR, parseCursor } from '../../base/codec/events/cursor.ts'
import { checkPatterns } from '../../base/codec/events/topics.ts'
import { HotPocketClientError } from '../errors.ts'
import { encodeMessage, type Message } from '../frames.ts'
import type { CallOptions, Ending } from '../waiting.ts'
import { Feed, type FeedHost } from './feed.ts'
import type { ContractEvent, Gap, StreamMessage } from './messages.ts'

/** With this much unread, the client stops taking events until the application has caught up. */
const UNREAD_BYTES_MAX = 4 * 1024 * 1024

/**
 * The options of `subscribe`. The callbacks run inside your loop, in order with the events. The loop waits for a
 * promise that they return.
 */
export interface SubscribeOptions<State = unknown> {
  /** Begins after this cursor, or after the ledger with this number. By default, only new events come. */
  cursor?: string | number | null
  /** A read whose answer goes to `onState`. The events that follow are exactly those that happened after this read. */
  read?: Message
  /** Gets the answer of `read`: before the first event unless there is a `cursor`, and after each gap. */
  onState?(state: State): unknown
  /** Is called if events are lost. Without this callback and without `read`, the loop throws the error `gap`. */
  onGap?(gap: Gap): unknown
  /**
   * Is called if the node lacks recent ledgers, and no other node is left to try. The events come late, but none is
   * lost. With it, `read` accepts the stale data of a node that is cut off.
   */
  onBehind?(reason: string): unknown
  /** How long to wait until a node confirms the subscription. The default is 60,000. */
  timeoutMs?: CallOptions['timeoutMs']
  /** @internal Overrides what `onBehind` implies. */
  acceptsStale?: boolean
  /** @internal For a throwaway key, to which no event is addressed. */
  isAnonymous?: boolean
  /** @internal Goes on although the program has no topic for this user, since a deploy may add one. */
  awaitsTopics?: boolean
  /** @internal */
  excusesTransfers?: CallOptions['excusesTransfers']
  /** Closes the subscription. */
  signal?: AbortSignal
}

/** What `subscribe` resolves with. Loop over it with `for await` to get each event once, in the agreed order. */
export class Subscription<Value = unknown> implements AsyncIterable<ContractEvent<Value>> {
  readonly #options: SubscribeOptions
  readonly #feed: Feed
  readonly #onEnd: () => void
  readonly #unread: { messages: StreamMessage[]; bytes: number }[] = []
  #unreadBytes = 0
  #cursor: string | null
  /** The error is null after `close`. */
  #ending: { error: unknown } | null = null
  #hasReader = false
  #wake = (): void => {}

  /** @internal */
  constructor(host: FeedHost, topics: readonly string[], options: SubscribeOptions, onEnd: () => void) {
    const { cursor = null, read, onState } = options
    this.#cursor = cursor === null ? null : String(cursor)
    const fault = checkPatterns(topics) ?? (parseCursor(this.#cursor ?? '0') === null ? BAD_CURSOR : null)
    if (fault !== null) throw new TypeError(fault)
    const hasRead = read !== undefined
    const hasOnState = onState !== undefined
    if (hasRead !== hasOnState) throw new TypeError('give both read and onState, or neither')
    this.#options = options
    this.#onEnd = onEnd
    this.#feed = new Feed(host, {
      topics: [...topics],
      cursor: this.#cursor,
      read: read === undefined ? null : encodeMessage(read),
      acceptsStale: options.acceptsStale ?? options.onBehind !== undefined,
      isAnonymous: options.isAnonymous === true,
      ...(options.awaitsTopics && { withheld: true }),
      take: (messages, bytes) => this.#take(messages, bytes),
      fail: (error) => this.#end(error)
    })
  }

  /** @internal Vue puts no proxy around an object with a tag. A proxy could not reach the private fields. */
  get [Symbol.toStringTag](): string {
    return 'Subscription'
  }

  /** The position after the last event of the loop. It also advances while your topics have no events. */
  get cursor(): string | null {
    return this.#cursor
  }

  /** Ends the loop. Leaving the loop, or closing the client, does the same. */
  readonly close = (): void => this.#end(null)

  /** @internal Resolves at the node's first message. From then on, no event is missed. */
  async open(): Promise<void> {
    const { signal, timeoutMs, excusesTransfers } = this.#options
    signal?.addEventListener('abort', this.close)
    const opening = (deadline: Ending) =>
      new Promise<void>((resolve, reject) => {
        deadline.addEventListener('abort', () => reject(deadline.reason))
        const aborted = () => new HotPocketClientError('aborted', 'subscribing was aborted')
        this.#wake = () => (this.#unread.length > 0 ? resolve() : reject(this.#ending?.error ?? aborted()))
        this.#feed.start()
      })
    await this.#feed.line
      .withDeadline({ signal, timeoutMs, excusesTransfers }, opening, 'reads')
      .catch((error: unknown) => {
        this.close()
        throw error
      })
  }

  /** @internal */
  reopen(): void {
    this.#feed.reopen()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ContractEvent<Value>, void> {
    if (this.#hasReader) throw new TypeError('a subscription has only one loop: subscribe again for another')
    this.#hasReader = true
    try {
      for (let messages = await this.#next(); messages !== null; messages = await this.#next()) {
        for (const message of messages) {
          if (this.#ending?.error === null) return
          if (message.type === 'state' || message.type === 'behind' || message.type === 'gap')
            await this.#report(message)
          this.#cursor = message.cursor ?? this.#cursor
          if (message.type !== 'event') continue
          const { topic, value, seq, index, timeMs, cursor } = message
          yield { topic, value: value as Value, seq, index, timeMs, cursor }
        }
      }
    } finally {
      this.close()
    }
  }

  async #report(message: Extract<StreamMessage, { type: 'state' | 'behind' | 'gap' }>): Promise<void> {
    const { onState, onGap, onBehind } = this.#options
    if (message.type === 'state') await onState?.(message.value)
    else if (message.type === 'behind') await onBehind?.(message.reason)
    else if (onGap !== undefined) await onGap({ code: message.code, reason: message.reason })
    else if (onState === undefined) throw new HotPocketClientError('gap', `events are lost: ${message.reason}`)
  }

  /** Returns null after the end. What came before an error is given out first. */
  async #next(): Promise<StreamMessage[] | null> {
    while (this.#unread.length === 0 && this.#ending === null) await new Promise<void>((wake) => (this.#wake = wake))
    const part = this.#unread.shift()
    if (part === undefined && this.#ending?.error !== null) throw this.#ending?.error
    this.#unreadBytes -= part?.bytes ?? 0
    if (this.#unreadBytes <= UNREAD_BYTES_MAX / 2) this.#feed.setPaused(false)
    return part?.messages ?? null
  }

  #take(messages: StreamMessage[], bytes: number): void {
    this.#unread.push({ messages, bytes })
    this.#unreadBytes += bytes
    if (this.#unreadBytes > UNREAD_BYTES_MAX) this.#feed.setPaused(true)
    this.#wake()
  }

  #end(error: HotPocketClientError | null): void {
    if (this.#ending !== null) return
    // A client that is closed has not failed.
    this.#ending = { error: error?.code === 'aborted' ? null : error }
    this.#options.signal?.removeEventListener('abort', this.close)
    this.#feed.end()
    this.#onEnd()
    this.#wake()
  }
}
