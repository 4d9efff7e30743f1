/**
 * Schedules all event subscriptions of a node, whether they come by WebSocket or by HTTP.
 *
 * A subscription that is up to date sleeps, and costs nothing until a ledger has one of its topics. The hub then wakes
 * it and calls its `step`. Steps run in short time slices outside the handling of ledgers, round-robin by address, so
 * that thousands of subscribers cannot delay consensus or each other. The hub also limits the subscriptions per address
 * and in total, and drives their heartbeats.
 */

import type { Logger } from 'pino'
import { isListed } from '../../base/codec/events/topics.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { FairQueue } from '../../base/util/collections/fair-queue.ts'
import { Counts, SetMap } from '../../base/util/collections/index.ts'
import { TimeShare } from '../../base/util/rates/time-share.ts'
import type { UserLimits } from '../../config/user-limits.ts'
import type { PublicTopics } from './choice.ts'
import { Chunks } from './chunks.ts'
import type { EventLog } from './event-log.ts'
import type { LedgerEvents } from './ledger-events.ts'
import { ServedSubscription, type SubscriptionHost } from './subscription.ts'
import { TopicIndex } from './topic-index.ts'
import type { Head, Refusal, Subscriber } from './types.ts'
import { describeWithheld, WithheldTopics, waitsInVain } from './withheld.ts'

/** Subscribers are served for this long at a time. While the node is busy, a pause of equal length follows. */
const SLICE_MS = 2
/** After a quiet time, this much work needs no pause, so that one event reaches a crowd at full speed. */
const BURST_MS = 50
const TICK_MS = 1000
const EXPIRED: Refusal = { code: 'expired', reason: 'the signature has expired: sign again', isFinal: false }
/** A subscription takes one slot for every four topics. Each allowed connection adds four slots to the limit. */
const TOPICS_PER_SLOT = 4
const SLOTS_PER_CONNECTION = 4

const STOPPING: Refusal = { code: 'stopping', reason: 'the node is stopping: ask another node', isFinal: false }

export interface EventHubOptions {
  eventLog: EventLog
  limits: Pick<UserLimits, 'connections' | 'connectionsPerAddress'>
  /** True while this node's users wait for answers, or ledgers for their execution. */
  isBusy(): boolean
  /** Says why a node with this head seems to lack recent ledgers, or returns null. */
  findLag(head: Head): string | null
  /** Returns null while they are not known. */
  findPublicTopics(): PublicTopics | null
  /** Ends a subscription that misses a withheld event. With this, a stranger could test guesses at topics. */
  namesWithheld?: boolean
  log: Logger
}

/** Admits subscriptions, wakes them for their topics, and schedules their steps. */
export class EventHub implements SubscriptionHost {
  readonly log: EventLog
  readonly chunks = new Chunks()
  head: Head
  lag: string | null = null
  withheldSeq = 0
  readonly #options: EventHubOptions
  readonly #withheld: WithheldTopics
  /** Each subscription with the function that forgets it. */
  readonly #open = new Map<ServedSubscription, () => void>()
  readonly #index = new TopicIndex<ServedSubscription>()
  /** The subscriptions by their user's key, which takes the place of a topic. Private events wake them through this. */
  readonly #byUser = new TopicIndex<ServedSubscription>()
  /** The subscriptions whose cursors are beyond the head, by ledger. */
  readonly #ahead = new SetMap<number, ServedSubscription>()
  readonly #turns = new FairQueue<string, ServedSubscription>()
  /** The subscriptions of the users in `#answered`. They get every other turn, and so can starve nobody. */
  readonly #earlyTurns = new FairQueue<string, ServedSubscription>()
  #answered: ReadonlySet<PublicKey> = new Set()
  #isEarlyTurn = false
  /** Half of the time at work counts towards the share. */
  readonly #share = new TimeShare(1 / 2, BURST_MS / 2)
  readonly #scheduled = new Set<ServedSubscription>()
  readonly #slotsOf = new Counts<string>()
  #slots = 0
  #isWorking = false
  #isStopped = false
  #ticker: NodeJS.Timeout | undefined

  constructor(options: EventHubOptions) {
    this.#options = options
    this.#withheld = new WithheldTopics(options.log)
    this.log = options.eventLog
    this.head = this.#skipToHead()
    this.log.onAdvance = () => {
      if (this.#open.size === 0) this.head = this.#skipToHead()
      else this.#workSoon()
    }
  }

  get size(): number {
    return this.#open.size
  }

  get publicTopics(): PublicTopics | null {
    return this.#options.findPublicTopics()
  }

  wakeAll(): void {
    for (const subscription of this.#open.keys()) subscription.wake()
  }

  /** Returns a refusal, or null if the subscription is open. */
  subscribe(subscriber: Subscriber): Refusal | null {
    const { address, user, lifeMs, patterns, signal } = subscriber
    const slots = subscriber.isOwn ? 0 : Math.ceil(patterns.length / TOPICS_PER_SLOT)
    const refusal = this.#findRefusal(address, slots)
    if (refusal !== null || signal.aborted) return refusal
    if (this.#open.size === 0) {
      this.lag = this.#options.findLag(this.head)
      this.#ticker = setInterval(() => this.#tick(), TICK_MS).unref()
    }
    const ending = new AbortController()
    const subscription = new ServedSubscription(subscriber, this, ending.signal)
    const expiry = lifeMs === undefined ? undefined : setTimeout(() => this.end(subscription, EXPIRED), lifeMs)
    const forget = (): void => {
      clearTimeout(expiry)
      signal.removeEventListener('abort', forget)
      ending.abort(null)
      this.#forget(subscription)
      this.#countSlots(address, -slots)
    }
    signal.addEventListener('abort', forget)
    this.#countSlots(address, slots)
    this.#open.set(subscription, forget)
    this.#index.add(patterns, subscription)
    if (user !== undefined) this.#byUser.add([user], subscription)
    this.schedule(subscription)
    return null
  }

  /** Names the users who have just got answers. They see their own changes before the crowd does. */
  prefer(users: readonly PublicKey[]): void {
    this.#answered = new Set(users)
    this.#byUser.forEachMatch(users, (subscription) => {
      if (this.#turns.delete(subscription)) this.#earlyTurns.push(subscription.subscriber.address, subscription)
    })
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    for (const subscription of this.#open.keys()) this.end(subscription, STOPPING)
    await this.log.idle()
  }

  schedule(subscription: ServedSubscription): void {
    if (this.#scheduled.has(subscription) || !this.#open.has(subscription)) return
    this.#scheduled.add(subscription)
    const { address, user } = subscription.subscriber
    const turns = user !== undefined && this.#answered.has(user) ? this.#earlyTurns : this.#turns
    turns.push(address, subscription)
    this.#workSoon()
  }

  wakeAt(seq: number, subscription: ServedSubscription): void {
    this.#ahead.add(seq, subscription)
  }

  end(subscription: ServedSubscription, refusal: Refusal): void {
    const forget = this.#open.get(subscription)
    if (forget === undefined) return
    forget()
    subscription.subscriber.refuse(refusal)
  }

  fail(subscription: ServedSubscription, error: unknown): void {
    this.#options.log.error({ err: error }, 'A subscriber could not be served.')
    const reason = 'the node failed, and its log says why: ask another node'
    this.end(subscription, { code: 'internal', reason, isFinal: false })
  }

  #findRefusal(address: string, slots: number): Refusal | null {
    const { connections, connectionsPerAddress } = this.#options.limits
    const busy = (reason: string): Refusal => ({ code: 'busy', reason, isFinal: false })
    if (this.#isStopped) return STOPPING
    if (slots === 0) return null
    if (this.#slotsOf.of(address) + slots > SLOTS_PER_CONNECTION * connectionsPerAddress)
      return busy('this address has too many subscriptions: close some')
    if (this.#slots + slots > SLOTS_PER_CONNECTION * connections)
      return busy('this node has too many subscriptions: try again, or ask another node')
    return null
  }

  #countSlots(address: string, change: number): void {
    this.#slots += change
    this.#slotsOf.add(address, change)
  }

  #forget(subscription: ServedSubscription): void {
    this.#open.delete(subscription)
    const { user, patterns } = subscription.subscriber
    this.#index.delete(patterns, subscription)
    if (user !== undefined) this.#byUser.delete([user], subscription)
    if (this.#open.size > 0) return
    clearInterval(this.#ticker)
    this.#ahead.clear()
  }

  #tick(): void {
    const nowMs = performance.now()
    this.lag = this.#options.findLag(this.head)
    // Subscriptions that still wait for their ledger register again, and closed ones drop out.
    for (const waiting of this.#ahead.values()) for (const subscription of waiting) subscription.wake()
    this.#ahead.clear()
    for (const subscription of this.#open.keys()) subscription.tick(nowMs)
  }

  #workSoon(restMs = 0): void {
    if (this.#isWorking) return
    this.#isWorking = true
    if (restMs > 0) setTimeout(() => this.#work(), restMs)
    else setImmediate(() => this.#work())
  }

  #work(): void {
    const startMs = performance.now()
    const hasTime = (): boolean => performance.now() - startMs < SLICE_MS
    while (this.head.seq < this.log.head.seq && hasTime()) this.#moveHead()
    do {
      this.#isEarlyTurn = this.#earlyTurns.size > 0 && (!this.#isEarlyTurn || this.#turns.size === 0)
      const subscription = (this.#isEarlyTurn ? this.#earlyTurns : this.#turns).shift()
      if (subscription === undefined) break
      this.#scheduled.delete(subscription)
      subscription.step()
    } while (hasTime())
    this.#isWorking = false
    const spentMs = performance.now() - startMs
    const isSpent = this.#share.spend(spentMs, spentMs) > 0
    if (this.#scheduled.size === 0 && this.head.seq === this.log.head.seq) return
    this.#workSoon(isSpent && this.#options.isBusy() ? spentMs : 0)
  }

  /**
   * Advances the head by one ledger, and wakes the subscriptions that match its topics. If the ledger is not in memory,
   * this wakes all subscriptions and jumps to the log's head.
   */
  #moveHead(): void {
    const seq = this.head.seq + 1
    const timeMs = this.log.summaries.timeOf(seq)
    const ledger = this.log.summaries.isEmpty(seq) ? null : this.log.find(seq)
    if (timeMs === null || ledger === undefined || typeof ledger === 'string') {
      this.wakeAll()
      this.head = this.#skipToHead()
      return
    }
    this.#index.forEachMatch(ledger?.topics ?? [], (subscription) => subscription.wake())
    this.#byUser.forEachMatch(ledger?.readers ?? [], (subscription) => {
      if (ledger?.mayConcern(subscription.subscriber.patterns, subscription.subscriber.user)) subscription.wake()
    })
    for (const subscription of this.#ahead.get(seq) ?? []) subscription.wake()
    this.#ahead.delete(seq)
    this.head = { seq, timeMs }
    if (ledger === null) return
    this.#noteWithheld([...ledger.topics])
    if (this.#options.namesWithheld) this.#endWaitsInVain(ledger)
  }

  #endWaitsInVain(ledger: LedgerEvents): void {
    const published = this.publicTopics
    if (published === null) return
    for (const topic of ledger.topics) {
      if (isListed(published.patterns, topic)) continue
      for (const subscription of this.#open.keys()) {
        if (waitsInVain(subscription.subscriber, topic, ledger))
          this.end(subscription, { code: 'not_public', reason: describeWithheld(topic), isFinal: true })
      }
    }
  }

  /** Any of the skipped ledgers may have a withheld event. */
  #skipToHead(): Head {
    this.withheldSeq = this.log.head.seq
    return this.log.head
  }

  #noteWithheld(topics: string[]): void {
    const published = this.publicTopics
    if (topics.some((topic) => !isListed(published?.patterns ?? [], topic))) this.withheldSeq = this.head.seq
    if (published === null) return
    this.#withheld.note(topics, published, (topic) => {
      let isWanted = false
      this.#index.forEachMatch([topic], ({ subscriber }) => (isWanted ||= !subscriber.isIntegration))
      return isWanted
    })
  }
}
