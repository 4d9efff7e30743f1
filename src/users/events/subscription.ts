/**
 * The node's side of one subscription to contract events. See protocols/events.md for the messages.
 *
 * A subscription has no queue, only a cursor into the `EventLog`. `EventHub` calls `step`, which gathers the events
 * after the cursor and writes them. The next step runs only once that write has finished, so a slow subscriber holds
 * about one chunk of memory and delays nobody else. At the head, the subscription sleeps until the hub wakes it.
 *
 * Besides events, a subscriber gets these messages:
 * - `progress` renews its cursor, and is the heartbeat.
 * - `gap` says that events are lost: they are pruned, no peer has them, or the cursor is from another fork.
 * - `state` is the answer to its read, if it has given one. It comes first, unless there is a cursor, and after each
 *   gap.
 * - `behind` says that this node seems to lack recent ledgers, or is still fetching the old ones after the cursor.
 * - `withheld` says that the cursor may pass an event that is not public. It does not depend on that event's topic, or a
 *   stranger could test guesses at it.
 *
 * Invariant: the cursor that a subscriber holds never passes a matching event that it may get (choice.ts), unless the
 * event was sent or a gap was reported.
 */
import { type Cursor, formatCursor } from '../../base/codec/events/cursor.ts'
import { ALL_TOPICS, type Choice, choose, type PublicTopics } from './choice.ts'
import { CHUNK_BYTES, type Chunks, encodeStatus } from './chunks.ts'
import type { EventLog, Reader } from './event-log.ts'
import type { GapCode, Head, ReadState, Refusal, Status, Subscriber } from './types.ts'
import { describeUnlisted, PROBE_TOPIC } from './withheld.ts'

/** One step skips at most `passed` ledgers by their Bloom filters, and reads the events of at most `opened`. */
const STEP = { passed: 4096, opened: 32 }
/** A subscriber hears from its node at least this often. */
export const HEARTBEAT_MS = 15_000
/** While ledgers close fast, a cursor is renewed sooner, since other nodes prune by the number of ledgers. */
const RENEWAL = { ms: 5000, ledgers: 64 }
/** Nodes are often a ledger apart, so a cursor may be ahead of this node for this long before `behind` is sent. */
const AHEAD_MS = 1000

const FORKED =
  'the cursor does not fit the ledgers here: it is from another network, or a recovery or a restore has undone its ledger'

/** What a subscription needs from `EventHub`. */
export interface SubscriptionHost {
  readonly log: EventLog
  readonly chunks: Chunks
  /** The newest ledger for which the hub has woken the matching subscriptions. */
  readonly head: Head
  /** Why this node seems to lack recent ledgers, or null. */
  readonly lag: string | null
  /** No later ledger up to the head has an event that only integrations get. */
  readonly withheldSeq: number
  /** Null while the node does not know them. */
  readonly publicTopics: PublicTopics | null
  /** Calls `step` soon. */
  schedule(subscription: ServedSubscription): void
  /** Calls `wake` when the head has reached `seq`. */
  wakeAt(seq: number, subscription: ServedSubscription): void
  end(subscription: ServedSubscription, refusal: Refusal): void
  fail(subscription: ServedSubscription, error: unknown): void
}

/** Streams the matching events to one subscriber. */
export class ServedSubscription {
  readonly subscriber: Subscriber
  readonly #hub: SubscriptionHost
  /** Null until the public topics are known. A deploy can change them. */
  #chosen: { published: PublicTopics; choice: Choice; refusal: Refusal | null } | null = null
  #reader: Reader
  #cursor: Cursor
  /** The ledger up to which the subscriber knows of withheld events. */
  #toldSeq: number
  #hasBegun = false
  #isForked = false
  /** False until the cursor is known to belong to this node's chain, and not to a fork. */
  #isChecked: boolean
  #needsState: boolean
  /** While it sleeps, the cursor is the head, whatever `#cursor` says. */
  #isAsleep = false
  #isSending = false
  #isWaiting = false
  #awaitsHistory = false
  #wasLive = false
  #isProgressDue = true
  #isBehindDue = false
  /** Lost ledgers that the subscriber has not been told of. */
  #gap: { code: GapCode; from: number; to: number } | null = null
  #lastSent = { seq: 0, atMs: performance.now() }
  #behindReportedMs = Number.NEGATIVE_INFINITY
  #aheadSinceMs: number | null = null
  #out: Buffer[] = []
  #outBytes = 0

  constructor(subscriber: Subscriber, hub: SubscriptionHost, signal: AbortSignal) {
    const { address, cursor, readState } = subscriber
    this.subscriber = subscriber
    this.#hub = hub
    this.#reader = { address, masks: [], signal }
    this.#cursor = cursor ?? after(hub.head)
    this.#toldSeq = this.#cursor.seq
    this.#isChecked = cursor === null
    this.#needsState = cursor === null && readState !== undefined
    subscriber.onOpen?.(() => (this.#isAsleep ? after(hub.head) : this.#cursor))
  }

  /** The hub calls this before it moves the head past anything that the subscriber may want. */
  wake(): void {
    if (this.#isAsleep) this.#cursor = after(this.#hub.head)
    this.#isAsleep = false
    this.#hub.schedule(this)
  }

  /** The hub calls this every second. */
  tick(nowMs: number): void {
    const { head, lag } = this.#hub
    const silentMs = nowMs - this.#lastSent.atMs
    const hasMoved = head.seq - this.#lastSent.seq >= RENEWAL.ledgers
    const isAhead = this.#aheadSinceMs !== null && nowMs - this.#aheadSinceMs >= AHEAD_MS
    if (silentMs >= HEARTBEAT_MS || (silentMs >= RENEWAL.ms && hasMoved)) this.#isProgressDue = true
    if ((isAhead || this.#awaitsHistory || lag !== null) && nowMs - this.#behindReportedMs >= HEARTBEAT_MS)
      this.#isBehindDue = true
    // Pages show a warning until they hear that the node has caught up.
    const hasCaughtUp = this.#isAsleep && !this.#wasLive && lag === null
    const awaits = this.#awaitsHistory || this.#chosen === null
    if (this.#isProgressDue || this.#isBehindDue || hasCaughtUp || awaits) this.wake()
  }

  step(): void {
    if (this.#isSending || this.#isAsleep || this.#reader.signal.aborted) return
    const choice = this.#choose()
    // Without a first answer, a refusal can still become the status of an HTTP response.
    if (choice === null && !this.#hasBegun && !this.#isBehindDue) return
    const refusal = this.#chosen?.refusal ?? null
    // A user first gets what an earlier program has addressed to it, which no other subscription could deliver.
    const getsPastFirst = choice?.masks.length !== 0 && this.subscriber.user !== undefined
    if (refusal !== null && !getsPastFirst) return void this.#hub.end(this, refusal)
    this.#hasBegun = true
    const isLive = choice !== null && !this.#isWaiting && this.#advance(choice)
    // The stored events come first, since an earlier program may have addressed some.
    if (refusal !== null && isLive && this.#outBytes === 0 && this.#gap === null)
      return void this.#hub.end(this, refusal)
    const isCurrent = isLive && this.#hub.lag === null
    if (this.#isBehindDue) this.#reportBehind()
    if (isLive || this.#isProgressDue) this.#reportGap()
    // A cursor must not pass a gap before the state that makes up for it.
    if (!this.#needsState && (this.#isProgressDue || (isCurrent && !this.#wasLive))) {
      this.#addStatus({ type: 'progress', isLive: isCurrent, cursor: formatCursor(this.#cursor) })
      this.#wasLive = isCurrent
    }
    if (this.subscriber.hearsOfWithheld && this.#outBytes > 0) this.#reportWithheld(choice)
    this.#isAsleep = isLive && refusal === null
    this.#send()
  }

  /** Refuses a subscriber to whom the program can send nothing on one of its topics. */
  #findRefusal(published: PublicTopics, choice: Choice): Refusal | null {
    const { user, hearsOfWithheld } = this.subscriber
    if (choice.patterns.every((pattern) => pattern === PROBE_TOPIC)) return null
    // A live list names topics that its contract need not use, and checks its rows itself.
    if (hearsOfWithheld && (user !== undefined || choice.listed.length > 0)) return null
    const reason = describeUnlisted(choice.patterns, published, user !== undefined)
    return reason === null ? null : { code: 'not_public', reason, isFinal: true }
  }

  #choose(): Choice | null {
    const published = this.subscriber.isIntegration ? ALL_TOPICS : this.#hub.publicTopics
    if (published === null) this.#chosen = null
    else if (published !== this.#chosen?.published) {
      const choice = choose(this.subscriber, published)
      this.#chosen = { published, choice, refusal: this.#findRefusal(published, choice) }
      this.#reader = { ...this.#reader, masks: choice.masks }
    }
    return this.#chosen?.choice ?? null
  }

  /** Gathers the next messages. Returns true if there is nothing more up to the head. */
  #advance(choice: Choice): boolean {
    const { log, chunks, head } = this.#hub
    for (let passed = 0, opened = 0; passed < STEP.passed && opened < STEP.opened; passed++) {
      if (this.#needsState) return this.#waitFor(this.#readState())
      this.#awaitsHistory = log.isAwaited(this.#cursor.seq + (this.#cursor.count === null ? 1 : 0))
      if (this.#awaitsHistory) return false
      if (!this.#isChecked && !this.#check()) return false
      if (this.#needsState) continue
      const { count } = this.#cursor
      // The cursor never rests on a skipped ledger, because it would lack the time that reveals a fork.
      const { masks } = this.#reader
      const seq = count === null ? log.summaries.skipUntimed(this.#cursor.seq + 1, head.seq, masks) : this.#cursor.seq
      if (seq > head.seq) return true
      if (this.#outBytes >= CHUNK_BYTES) break
      passed += Math.max(0, seq - this.#cursor.seq - 1)
      if (log.summaries.rulesOut(seq, masks)) {
        this.#moveTo(seq)
        continue
      }
      const ledger = log.find(seq)
      if (ledger === undefined) return this.#waitFor(log.load(seq, this.#reader))
      if (ledger === 'awaited') {
        this.#awaitsHistory = true
        return false
      }
      if (typeof ledger === 'string') {
        this.#lose(ledger, seq, ledger === 'pruned' ? Math.min(head.seq, log.first - 1) : seq)
        continue
      }
      this.#reportGap()
      const { bytes, cursor } = chunks.next(ledger, count ?? 0, choice)
      this.#cursor = cursor
      if (bytes.length > 0) this.#add(bytes)
      opened++
    }
    this.#hub.schedule(this)
    return false
  }

  /** Compares the cursor with this node's ledgers. Returns false if that has to wait. */
  #check(): boolean {
    const { log, head } = this.#hub
    const { seq, timeMs } = this.#cursor
    // Ledger times only rise. If the head has a lower number than the cursor but no earlier time, the cursor is from a
    // fork.
    const isOvertaken = timeMs !== null && head.timeMs !== null && head.timeMs >= timeMs
    if (seq > head.seq && !isOvertaken) {
      this.#aheadSinceMs ??= performance.now()
      this.#hub.wakeAt(seq, this)
      return false
    }
    this.#aheadSinceMs = null
    if (seq > head.seq) {
      this.#isChecked = true
      this.#lose('forked', seq, head.seq)
      return true
    }
    const ownMs = log.summaries.timeOf(seq)
    if (ownMs === null && timeMs !== null && seq >= log.first - 1) {
      return this.#waitFor(log.readTime(seq, this.#reader).then((readMs) => this.#compare(readMs)))
    }
    this.#compare(ownMs)
    return true
  }

  /** @param ownMs the time of this node's ledger with the cursor's number, or null if that is gone */
  #compare(ownMs: number | null): void {
    const { seq, timeMs } = this.#cursor
    this.#isChecked = true
    if (timeMs === null) this.#moveTo(seq)
    else if (ownMs !== null && ownMs !== timeMs) this.#lose('forked', seq, this.#hub.head.seq)
  }

  #moveTo(seq: number): void {
    this.#cursor = { seq, timeMs: this.#hub.log.summaries.timeOf(seq), count: null }
  }

  /** Records a gap, and continues after the ledger `to`. Consecutive missing ledgers are reported as one gap. */
  #lose(code: GapCode, from: number, to: number): void {
    if (this.#gap?.code !== code) this.#reportGap()
    this.#isForked ||= code === 'forked'
    this.#gap = { code, from: this.#gap?.from ?? from, to }
    this.#moveTo(to)
    this.#needsState = this.subscriber.readState !== undefined
    if (code !== 'missing' || this.#needsState) this.#reportGap()
  }

  #reportGap(): void {
    if (this.#gap === null) return
    const { code, from, to } = this.#gap
    this.#gap = null
    const events = `the events of ${from === to ? `ledger ${from}` : `the ledgers ${from} to ${to}`}`
    const reasons = {
      pruned: `this node does not keep ${events}`,
      missing: `neither this node nor its peers have ${events}`,
      forked: FORKED
    }
    const cursor = this.#needsState ? {} : { cursor: formatCursor(this.#cursor) }
    this.#addStatus({ type: 'gap', code, reason: reasons[code], ...cursor })
  }

  /** It goes with the messages that move the cursor, so that a reconnect cannot lose it, and costs no write of its own. */
  #reportWithheld(choice: Choice | null): void {
    const seq = Math.min(this.#cursor.seq, this.#hub.head.seq)
    if (choice?.isWhole !== true && this.#hub.withheldSeq > this.#toldSeq)
      this.#out.unshift(encodeStatus({ type: 'withheld', seq }, this.subscriber.format))
    this.#toldSeq = seq
  }

  #reportBehind(): void {
    const { head } = this.#hub
    const lag = this.#awaitsHistory ? 'this node has not yet fetched the events after the cursor' : this.#hub.lag
    const isAhead = this.#aheadSinceMs !== null
    const reason = isAhead ? `this node is at ledger ${head.seq}, and the cursor at ledger ${this.#cursor.seq}` : lag
    this.#isBehindDue = false
    this.#behindReportedMs = performance.now()
    if (reason === null) return
    this.#wasLive = false
    this.#out.push(encodeStatus({ type: 'behind', reason }, this.subscriber.format))
  }

  async #readState(): Promise<void> {
    const { readState, format } = this.subscriber
    const state = (await readState?.(this.#isForked)) as ReadState | Refusal
    if ('code' in state) return this.#hub.end(this, state)
    const { log } = this.#hub
    const timeMs = log.summaries.timeOf(state.seq) ?? (await log.readTime(state.seq, this.#reader))
    this.#cursor = after({ seq: state.seq, timeMs })
    // The state may be newer than the head, which the check waits for.
    this.#isChecked = false
    this.#needsState = false
    const cursor = formatCursor(this.#cursor)
    const json = `{"type":"state",${state.members},"cursor":"${cursor}"}`
    this.#add(Buffer.from(format.encode('state', cursor, json), 'latin1'))
  }

  #waitFor(work: Promise<void>): false {
    this.#isWaiting = true
    work.then(
      () => {
        this.#isWaiting = false
        this.#hub.schedule(this)
      },
      (error: unknown) => this.#hub.fail(this, error)
    )
    return false
  }

  #addStatus(status: Status): void {
    this.#add(encodeStatus(status, this.subscriber.format))
  }

  /** Adds a message that renews the subscriber's cursor. */
  #add(bytes: Buffer): void {
    this.#out.push(bytes)
    this.#outBytes += bytes.length
    this.#lastSent = { seq: this.#cursor.seq, atMs: performance.now() }
    this.#isProgressDue = false
  }

  #send(): void {
    const [first, second] = this.#out
    if (first === undefined) return
    const bytes = second === undefined ? first : Buffer.concat(this.#out)
    this.#out = []
    this.#outBytes = 0
    this.#isSending = true
    this.subscriber.write(bytes, () => {
      this.#isSending = false
      if (!this.#isAsleep) this.#hub.schedule(this)
    })
  }
}

function after({ seq, timeMs }: Head): Cursor {
  return { seq, timeMs, count: null }
}
