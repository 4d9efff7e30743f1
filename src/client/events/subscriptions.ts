import { checkPatterns } from '../../base/codec/events/topics.ts'
import { Feed, type FeedHost, type FeedOptions } from './feed.ts'
import { type SubscribeOptions, Subscription } from './subscription.ts'

export type OpenFeed = Pick<Feed, 'reopen' | 'end'>

/** The open subscriptions of one client. */
export class Subscriptions {
  private readonly host: FeedHost
  readonly #open = new Set<Pick<Subscription, 'reopen'>>()
  /** What the node was last told. Null before the first subscription. */
  #listens: boolean | null = null

  constructor(host: FeedHost) {
    this.host = host
  }

  async open<Value>(topics: string | readonly string[], options: SubscribeOptions): Promise<Subscription<Value>> {
    if (typeof options === 'function')
      throw new TypeError(
        'subscribe takes no callback: use `for await (const event of await client.subscribe(topics))`'
      )
    const list = typeof topics === 'string' ? [topics] : topics
    const subscription = new Subscription<Value>(this.host, list, options, () => this.#open.delete(subscription))
    this.#listens = this.host.listens()
    this.#open.add(subscription)
    await subscription.open()
    return subscription
  }

  /** Subscribes for a part of this library, which takes each message at once. */
  follow(options: Omit<FeedOptions, 'cursor'>): OpenFeed {
    const fault = checkPatterns(options.topics)
    if (fault !== null) throw new TypeError(fault)
    const feed = new Feed(this.host, { ...options, cursor: null, withheld: true })
    this.#listens = this.host.listens()
    this.#open.add(feed)
    queueMicrotask(() => this.#open.has(feed) && feed.start())
    return {
      reopen: () => feed.reopen(),
      end: () => {
        this.#open.delete(feed)
        feed.end()
      }
    }
  }

  /**
   * Called when the application adds a listener. Ledgers do not list a user who only subscribes, so the contract cannot
   * send to that user. If the client now listens for outputs, reopening any one subscription informs the node.
   */
  listenerAdded(): void {
    if (this.#listens !== false || !this.host.listens()) return
    this.#listens = true
    const [first] = this.#open
    first?.reopen()
  }
}
