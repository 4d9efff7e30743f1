/**
 * A sorted, paged list that is read once, and then follows the contract's announcements. docs/events.md has the topics.
 *
 * The first page comes with the subscription, so exactly the later events follow it. Any other page is an ordinary read,
 * whose state includes all events received before it was sent, and perhaps later ones. An announcement holds the whole
 * row, so applying it twice is harmless. The events that arrive during a read are therefore applied again on top of it.
 *
 * Invariant: once the stream has caught up and no read is due, the rows equal those of a fresh read.
 *
 * A closed network withholds the events of topics that are not public, and says only that it has withheld some. The list
 * then compares itself with a fresh read at the next heartbeat, or as late as that if events take the heartbeat's place.
 * A difference is repaired, and shown as an error.
 *
 * The list holds more rows than it shows. It thus knows whether there are more, and a removal seldom costs a read.
 */
import { parseCursor } from '../../base/codec/events/cursor.ts'
import { covers } from '../../base/codec/events/topics.ts'
import { HotPocketClientError } from '../errors.ts'
import type { ContractEvent, StreamMessage } from '../events/messages.ts'
import type { OpenFeed } from '../events/subscriptions.ts'
import { encodeMessage, type Message } from '../frames.ts'
import { Freshness } from './freshness.ts'
import { findTab, type LiveHost, notify, withRereads } from './host.ts'
import { findMismatches } from './mismatches.ts'
import { type Changes, Prefix } from './prefix.ts'
import { isRow, type ListRow, type PageRequest, Query, type Sort, type Where } from './query.ts'
import { isRefusal, PATIENCE_MS, Refresher } from './refresher.ts'

const PAGE_SIZE = 50
const SPARE_ROWS = 20
const READ_ROWS_MAX = 500
/** A node takes no longer read with a subscription. */
const FEED_READ_BYTES_MAX = 1024
const CHECK_MS = 2000
/** A node sends `progress` only after this much silence, so a busy stream has none. */
const HEARTBEAT_MS = 15_000

/** What a live list shows. */
export interface ListSnapshot<Row> {
  /** The sorted rows. They are missing before the first answer, and while the contract refuses the read. */
  rows?: Row[] | undefined
  /** True if `showMore` has more to show. */
  hasMore: boolean
  /** The contract's refusal, or why the rows are out of date. A busy or lost node counts only after 30 seconds. */
  error?: Error | undefined
}

/** The options of `liveList`. */
export interface LiveListOptions<Row> {
  /** Returns the message that reads a page. For a short list, give a message that reads all rows, in any order. */
  read: string | ((page: PageRequest) => Message)
  /** Is called after each change. A row that has not changed remains the same object until the list is read again. */
  onChange(snapshot: ListSnapshot<Row>): void
  /**
   * Gets a reason when the rows may be out of date, and null when they are current again. That is 4 seconds after the
   * connection is lost or the node says that it is behind, and once they are 25 seconds old through silence, a late
   * answer or the device's sleep. With it, the list accepts the stale data of a node that is cut off, which it reports at once.
   */
  onStale?: ((reason: string | null) => void) | undefined
  /** The fields to sort by. A leading `-` means descending, `fold(name)` ignores case and accents, and `id` breaks ties. The default is `['-id']`. */
  sort?: readonly Sort<Row>[] | undefined
  /** Only rows whose fields have these values, or meet conditions with `gt`, `gte`, `lt`, `lte`, `in`, `contains` or `words`. */
  where?: Where<Row> | undefined
  /** How many rows the list shows at first, and how many `showMore` adds. The default is 50. */
  pageSize?: number | undefined
  /** Topics whose events make the list read again, such as those of a deploy or of the user's rights. */
  rereadOn?: readonly string[] | undefined
  /** For development: the list compares itself with a fresh read every two seconds, and names an unannounced change. */
  onMismatch?: ((description: string) => void) | undefined
}

/** What `liveList` returns. */
export class LiveList<Row extends ListRow = ListRow> {
  readonly #host: LiveHost
  readonly #name: string
  readonly #options: LiveListOptions<Row>
  readonly #query: Query
  readonly #pageSize: number
  readonly #firstPage: PageRequest
  readonly #refresher = new Refresher(
    (signal) => this.#refresh(signal),
    (error) => this.#show(error)
  )
  readonly #freshness: Freshness
  readonly #patience: ReturnType<typeof setTimeout>
  readonly #checker: ReturnType<typeof setInterval> | undefined
  #feed: OpenFeed
  /** A read may begin only while `following`, or it could miss the events after it. */
  #phase: 'subscribing' | 'following' | 'closed' = 'subscribing'
  #wanted: number
  /** Null before the first answer, and while the contract refuses. */
  #held: Prefix<Row> | null = null
  /** Rows from before a gap stay on the screen until as many have been read again. */
  #shown: ListSnapshot<Row> = { hasMore: false }
  /** Why the last read has failed. */
  #error: Error | undefined
  #mustReread: boolean
  /** What has been announced during the reads under way. Null while there are none. */
  #meanwhile: Changes<Row> | null = null
  /** The rows that differed from a fresh read. Their events may still come, until the stream has reached `seq`. */
  #suspects: { rows: Map<ListRow['id'], string>; seq: number } | null = null
  #isCheckDue = false
  /** What has come of the node's last word that it withholds events. */
  #withheld: 'none' | 'heard' | 'checked' = 'none'
  /** When the first such word since the last check came. */
  #heardAtMs = 0
  /** Set from a change that was withheld until a row is announced again. */
  #unannounced: Error | undefined

  /** @internal */
  constructor(host: LiveHost, name: string, options: LiveListOptions<Row>) {
    const { read, onChange, pageSize = PAGE_SIZE } = options
    if (read === undefined || typeof onChange !== 'function') throw new TypeError('a live list needs read and onChange')
    if (!Number.isSafeInteger(pageSize) || pageSize < 1) throw new RangeError('pageSize must be a whole number above 0')
    this.#host = host
    this.#name = name
    this.#options = options
    this.#query = new Query(options.sort, options.where)
    this.#wanted = this.#pageSize = pageSize
    this.#firstPage = this.#nextPageOf(new Prefix(this.#query))
    const first = encodeMessage(this.#messageOf(this.#firstPage))
    this.#mustReread = first.length > FEED_READ_BYTES_MAX
    this.#feed = this.#subscribe(this.#mustReread ? null : first)
    this.#freshness = new Freshness(this.#refresher, options.onStale, () => this.#publish(this.#shown))
    const late = () => new HotPocketClientError('timeout', `no node has read the list within ${PATIENCE_MS} ms`)
    this.#patience = setTimeout(() => this.#show(late()), PATIENCE_MS)
    if (options.onMismatch) this.#checker = setInterval(() => this.#checkSoon(), CHECK_MS)
  }

  /** Shows one more page. */
  readonly showMore = (): void => {
    const { rows = [], hasMore } = this.#shown
    if (!hasMore) return
    this.#wanted = Math.max(this.#wanted, rows.length + this.#pageSize)
    this.#settle()
  }

  /** Reads all shown rows again. */
  readonly reread = (): void => {
    this.#mustReread = true
    this.#settle()
  }

  /** Stops following. Closing the client does the same. */
  readonly close = (): void => {
    this.#phase = 'closed'
    clearTimeout(this.#patience)
    clearInterval(this.#checker)
    this.#freshness.stop()
    this.#refresher.stop()
    this.#feed.end()
  }

  #subscribe(read: Uint8Array | null): OpenFeed {
    return this.#host.follow({
      topics: withRereads([`${this.#name}/*`, `${this.#name}:*`, ...(this.#options.rereadOn ?? [])]),
      read,
      acceptsStale: this.#options.onStale !== undefined,
      take: (messages, _, age) => {
        for (const message of messages) this.#take(message, read !== null)
        this.#settle()
        this.#freshness.take(messages, age)
      },
      interrupt: (reason) => this.#freshness.interrupt(reason),
      fail: (error) => {
        if (read === null || error.code === 'aborted') {
          if (error.code !== 'aborted') this.#show(error)
          return this.close()
        }
        // A refused read ends its subscription, but the list must still learn when the user gets the right.
        this.#restart()
        this.#feed.end()
        this.#feed = this.#subscribe(null)
      }
    })
  }

  #restart(): void {
    this.#phase = 'subscribing'
    this.#mustReread = true
    this.#refresher.cancel()
  }

  #take(message: StreamMessage, hasRead: boolean): void {
    if (this.#phase === 'closed' || message.type === 'behind') return
    if (message.type === 'gap') this.#restart()
    if (message.type === 'state' || !hasRead) this.#phase = 'following'
    if (message.type === 'state' && message.cutOff !== undefined) this.#freshness.reportCutOff()
    if (message.type === 'state') this.#takeState(message.value)
    else if (message.type === 'event') this.#takeEvent(message)
    else if (message.type === 'progress') this.#judge(message.cursor)
    else if (message.type === 'withheld' && this.#withheld !== 'heard') {
      this.#withheld = 'heard'
      this.#heardAtMs = performance.now()
    }
    if (this.#withheld !== 'heard' || findTab()?.hidden) return
    if (message.type === 'progress' || performance.now() - this.#heardAtMs >= HEARTBEAT_MS) {
      this.#withheld = 'checked'
      if (this.#held === null) this.#mustReread = true
      else this.#isCheckDue = true
    }
  }

  #takeState(answer: unknown): void {
    this.#suspects = null
    const fresh = new Prefix<Row>(this.#query)
    // The same fault will end an ordinary read, which reports it.
    this.#mustReread = this.#append(fresh, answer, this.#firstPage) !== null
    if (this.#mustReread) return
    this.#held = fresh
    if (!this.#isShort(fresh)) this.#show(undefined)
  }

  #takeEvent({ topic, value }: ContractEvent): void {
    const isRemoval = topic === `${this.#name}:removed`
    const isNamed = (pattern: string) => covers(pattern, topic)
    if (!isRow(value) || !(isRemoval || topic.startsWith(`${this.#name}/`)) || this.#options.rereadOn?.some(isNamed)) {
      this.#mustReread = true
      return
    }
    const row = isRemoval ? null : (value as Row)
    this.#unannounced = undefined
    this.#held?.set(value.id, row)
    this.#meanwhile?.set(value.id, row)
    this.#suspects?.rows.delete(value.id)
  }

  /** Shows what has changed, and reads what is missing. */
  #settle(): void {
    if (this.#phase !== 'following') return
    const held = this.#held
    // A page that is under way must join on where the prefix ended.
    if (this.#meanwhile === null && typeof this.#options.read === 'function') held?.trim(this.#wanted + SPARE_ROWS)
    const isShort = held !== null && this.#isShort(held)
    // After a gap there may be nothing left to read, but only a run serves the cancelled requests.
    if (this.#mustReread || this.#isCheckDue || isShort || this.#refresher.isCancelled) this.#refresher.request()
    if (held === null) return
    // While the missing rows are read, a list that is far shorter would make the page jump.
    if (!isShort || held.rows.length + SPARE_ROWS >= (this.#shown.rows?.length ?? 0)) this.#show(this.#error)
  }

  #isShort({ isComplete, rows }: Prefix<Row>): boolean {
    return !isComplete && rows.length <= this.#wanted
  }

  async #refresh(signal: AbortSignal): Promise<void> {
    const prefix = this.#mustReread ? new Prefix<Row>(this.#query) : this.#held
    if (prefix === null) return
    if (!this.#isShort(prefix)) {
      this.#show(undefined)
      return await this.#check(prefix, signal)
    }
    this.#mustReread = false
    this.#suspects = null
    try {
      await this.#fill(prefix, signal)
      signal.throwIfAborted()
      this.#held = prefix
      this.#show(undefined)
    } catch (error) {
      signal.throwIfAborted()
      if (!isRefusal(error)) {
        this.#mustReread ||= prefix !== this.#held
        throw error
      }
      this.#held = null
      this.#show(error)
    } finally {
      this.#replay(prefix, signal)
    }
  }

  /** Events can arrive between the last page and the moment at which its prefix becomes the list's own. */
  #replay(prefix: Prefix<Row>, signal: AbortSignal): void {
    for (const [id, row] of this.#meanwhile ?? []) prefix.set(id, row)
    this.#meanwhile = null
    if (!signal.aborted) this.#settle()
  }

  /** Reads pages until the prefix is long enough. The caller resets `#meanwhile`. */
  async #fill(prefix: Prefix<Row>, signal: AbortSignal): Promise<void> {
    const meanwhile: Changes<Row> = new Map()
    this.#meanwhile = meanwhile
    while (this.#isShort(prefix)) {
      const page = this.#nextPageOf(prefix)
      const answer = await this.#host.read(this.#messageOf(page), signal, this.#freshness.onCutOff)
      signal.throwIfAborted()
      const fault = this.#append(prefix, answer, page)
      if (fault !== null) throw new HotPocketClientError('bad_answer', `the read of the list "${this.#name}" ${fault}`)
      for (const [id, row] of meanwhile) prefix.set(id, row)
    }
  }

  /** No read is larger than the first, so the size of an answer does not grow as the user pages on. */
  #nextPageOf({ last, rows }: Prefix<Row>): PageRequest {
    const missing = Math.min(this.#wanted - rows.length, this.#pageSize)
    return this.#query.request(last, Math.min(missing + SPARE_ROWS, READ_ROWS_MAX))
  }

  #messageOf(page: PageRequest): Message {
    const { read } = this.#options
    return typeof read === 'function' ? read(page) : read
  }

  /** Returns what is wrong with the answer, or null. */
  #append(prefix: Prefix<Row>, answer: unknown, page: PageRequest): string | null {
    if (!Array.isArray(answer) || !answer.every(isRow)) return 'must answer with an array of rows that each have an id'
    const isPaged = typeof this.#options.read === 'function'
    const fault = isPaged ? this.#query.findFault(answer, page) : null
    if (fault === null)
      prefix.append((answer as Row[]).sort(this.#query.compare), !isPaged || answer.length < page.limit)
    return fault
  }

  #show(error: Error | undefined): void {
    if (this.#phase === 'closed') return
    clearTimeout(this.#patience)
    this.#error = error
    const held = this.#held
    const rows = held?.rows.slice(0, this.#wanted)
    const hasMore = held !== null && (!held.isComplete || held.rows.length > this.#wanted)
    this.#publish({ rows, hasMore })
  }

  #publish({ rows, hasMore }: ListSnapshot<Row>): void {
    const [old, error] = [this.#shown, this.#error ?? this.#freshness.error ?? this.#unannounced]
    // An application may rely on getting either rows or an error.
    if (rows === undefined && error === undefined) return
    const isSame = rows?.length === old.rows?.length && !rows?.some((row, at) => row !== old.rows?.[at])
    if (isSame && hasMore === old.hasMore && error === old.error) return
    this.#shown = { rows, hasMore, error }
    notify(this.#options.onChange, this.#shown)
  }

  #checkSoon(): void {
    if (this.#phase !== 'following' || findTab()?.hidden) return
    this.#isCheckDue = true
    this.#refresher.request()
  }

  async #check(held: Prefix<Row>, signal: AbortSignal): Promise<void> {
    if (!this.#isCheckDue) return
    this.#isCheckDue = false
    const fresh = new Prefix<Row>(this.#query)
    try {
      await this.#fill(fresh, signal).catch((error: unknown) => {
        this.#isCheckDue ||= !isRefusal(error)
        if (!isRefusal(error)) throw error
        fresh.append([], true)
      })
      signal.throwIfAborted()
      const rows = findMismatches(held, fresh)
      for (const id of this.#meanwhile?.keys() ?? []) rows.delete(id)
      if (rows.size === 0) return
      this.#suspects ??= { rows, seq: this.#host.seenSeq() }
      // A new subscription reports its position as soon as it has caught up.
      this.#feed.reopen()
    } finally {
      this.#meanwhile = null
    }
  }

  #judge(cursor: string): void {
    const reached = parseCursor(cursor)
    if (this.#suspects === null || reached?.count !== null || reached.seq < this.#suspects.seq) return
    const [first, ...others] = this.#suspects.rows
    this.#suspects = null
    if (first === undefined || this.#mustReread) return
    this.#mustReread = true
    const more = others.length > 0 ? ` Other rows that differ: ${others.length}.` : ''
    const description = `The contract did not announce that row ${first[0]} of the list "${this.#name}" ${first[1]}.${more}`
    const remedy = 'The network withholds events: use emitTo, or list the topics in "publicevents" of contract.json.'
    if (this.#withheld !== 'none') this.#unannounced = new HotPocketClientError('refused', `${description} ${remedy}`)
    notify(this.#options.onMismatch, description)
  }
}
