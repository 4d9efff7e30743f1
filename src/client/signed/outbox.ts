/**
 * Carries the requests of a `HotPocketClient` from the call to the outcome.
 *
 * A request waits in the `RequestQueue`, is signed in a batch with its neighbours, and then belongs to `Flights`, which
 * resends the batch until its outcome is known. Every event leads to `#pump`, which does whatever has become possible.
 * A watchdog fails over to the next node if the oldest batch gets no outcome in time.
 *
 * Invariants: requests are sent in the order of their calls, and a request whose batch may have been sent is never
 * signed again, because both batches could run. flights.ts has the exceptions.
 */
import { Changes } from '../../base/util/collections/changes.ts'
import { backoffAfter } from '../../base/util/pause.ts'
import type { Calls } from '../calls/calls.ts'
import type { CallLine } from '../calls/line.ts'
import { HotPocketClientError } from '../errors.ts'
import type { Notice } from '../messages.ts'
import { Search } from '../search.ts'
import { type Ending, TIMER_MS_MAX } from '../waiting.ts'
import { type BatchMaker, batchBytesOf, type Executed, type SignedBatch } from './batch.ts'
import { type Flight, Flights } from './flights.ts'
import { InDoubtBatches } from './in-doubt-batches.ts'
import { type OutcomeOptions, outcomeOf } from './request.ts'
import { type Caller, type Outgoing, RequestQueue, type Sender } from './request-queue.ts'
import { SendWindow } from './send-window.ts'
import { cannotSign, Terms } from './terms.ts'

/** Further requests wait, and then share a batch. */
const FLIGHTS_MAX = 64
/**
 * Each batch in flight delays the next by this long. A single request is thus sent immediately, and a stream is
 * batched.
 */
const GATHER_MS = 2
/** With one address, a new connection helps only if the old one is dead. That is rarer than a slow ledger. */
const SINGLE_NODE_TIMEOUT_FACTOR = 2
/**
 * A lying node can feign a transfer. So the first of several nodes gets only the time that 4 MiB take on the slowest
 * link. The next one gets longer, because the link may be the cause.
 */
const FIRST_EXCUSED_MAX_MS = 720_000
/** A lower rate of an untrusted node is ignored. If that node then holds requests back, the watchdog leaves it. */
const UNTRUSTED_PER_MINUTE_MIN = 60

export interface OutboxOptions {
  maker: BatchMaker
  /** How many nodes the client can move between. */
  nodes: number
  patienceMs: number
  maxUnsentBytes: number
  lostLedger(notice: Notice): void
}

/** The unsent requests and the batches in flight of one client. */
export class Outbox {
  private readonly line: CallLine
  private readonly options: OutboxOptions
  readonly inDoubt = new InDoubtBatches((batch, ending) =>
    this.#ask(this.options.maker.resume(batch.ticketOf(0), false), ending)
  )
  readonly #queue = new RequestQueue()
  readonly #flightOf = new WeakMap<Caller, Flight>()
  readonly #flights: Flights
  readonly #window = new SendWindow()
  readonly #changes = new Changes()
  #ending: HotPocketClientError | null = null
  #isPumpDue = false
  #hasUnwanted = false
  #isFlushing = false
  /** True once a closing client has waited long enough for the outcomes that hold unsigned inputs back. */
  #isOverdue = false
  #isAskingTime = false
  #signing = 0
  #sealedMs = 0
  #timer: ReturnType<typeof setTimeout> | undefined
  #cancelFailover: (() => void) | undefined
  /** The oldest batch in flight, and the number of failovers that it has caused. */
  #watched: Flight | undefined
  #failovers = 0
  /** The terms of the last node that was believed, whose clock counts at untrusted nodes too. */
  #believed: Terms | null = null
  readonly #search: Search

  constructor(line: CallLine, options: OutboxOptions) {
    this.line = line
    this.options = options
    this.#search = new Search(options.nodes - 1)
    this.#flights = new Flights(line, options.nodes, {
      lostLedger: options.lostLedger,
      leftInDoubt: (batch) => {
        if (!batch.isResumed) this.inDoubt.add(batch)
      },
      answered: ({ underWay }, notRun, answerBytes) => {
        this.#window.answered(underWay, answerBytes)
        // Only a batch from a ticket has callers without a request.
        this.#signAgain(notRun as Sender[])
      },
      split: (callers) => {
        this.#window.seriesRoom = Math.ceil(callers.length / 2)
        this.#signAgain(callers)
      },
      changed: () => this.#pumpSoon()
    })
    line.follow({
      up: (calls) => {
        const terms = Terms.of(calls)
        if (!calls.isUntrusted) this.#believed = terms
        const perMinute = calls.rate?.perMinute
        const isStalling = calls.isUntrusted && typeof perMinute === 'number' && perMinute < UNTRUSTED_PER_MINUTE_MIN
        this.#queue.setRate(this.#isFlushing || isStalling ? null : calls.rate)
        this.#flights.hurry()
        this.#resetFailoverTimer(this.#failovers)
        this.#pump()
      },
      ended: (error) => {
        this.#ending = error
        this.#pump()
      }
    })
  }

  /** True while a request has not been handed to the connection. */
  get hasUnsent(): boolean {
    return this.#signing > 0 || this.#queue.head !== undefined
  }

  /** True while a request waits to be sent, or a signed one for its outcome. */
  get isBusy(): boolean {
    return this.hasUnsent || this.#flights.size > 0
  }

  /** Throws if nothing more can be added. */
  checkRoom(): void {
    if (this.#ending !== null || this.#isFlushing) {
      throw new HotPocketClientError('not_connected', 'the client has ended: connect again')
    }
    if (this.line.calls !== null && this.#queue.bytes > this.options.maxUnsentBytes) {
      throw new HotPocketClientError('too_much_unsent', `${this.#queue.bytes} bytes wait to be sent: slow down`)
    }
  }

  add(request: Outgoing, ending: Ending): Promise<Executed> {
    this.checkRoom()
    return new Promise((resolve, reject) => {
      const caller: Sender = { request, isWanted: true, resolve, reject }
      this.#follow(caller, ending)
      this.#queue.push(caller)
      ending.heldMs = () => this.#queue.heldMsOf(caller)
      this.#pumpSoon()
    })
  }

  async outcome(ticket: string, options: OutcomeOptions): Promise<unknown> {
    const resumed = this.options.maker.resume(ticket, options.receipt === true)
    const asking = this.line.withDeadline(options, (ending) => this.#ask(resumed, ending))
    return await outcomeOf(resumed.batch, resumed.index, asking, options)
  }

  /** Sends the batch of a ticket again, until it has an outcome. */
  #ask({ batch, index }: { batch: SignedBatch; index: number }, ending: Ending): Promise<Executed> {
    return new Promise((resolve, reject) => {
      const caller: Caller = { isWanted: true, resolve, reject }
      this.#follow(caller, ending)
      this.#flightOf.set(caller, this.#flights.add(batch, [...Array<undefined>(index), caller]))
      this.#pumpSoon()
    })
  }

  #signAgain(callers: Sender[]): void {
    for (const caller of callers) this.#flightOf.delete(caller)
    this.#queue.putBack(callers)
  }

  #follow(caller: Caller, ending: Ending): void {
    ending.addEventListener('abort', () => {
      // A call that has its result ends with the reason null.
      if (ending.reason === null) return
      caller.isWanted = false
      this.#hasUnwanted = true
      const flight = this.#flightOf.get(caller)
      caller.reject(flight === undefined ? ending.reason : this.#flights.explain(flight, caller, ending.reason))
      this.#pumpSoon()
    })
  }

  /** Before a close: takes no more requests, and hands the waiting ones over, if that is possible within `timeoutMs`. */
  async flush(timeoutMs: number, isConnected: () => boolean): Promise<void> {
    this.#isFlushing = true
    this.#queue.setRate(null)
    this.#pump()
    const endMs = performance.now() + timeoutMs
    while (this.hasUnsent && isConnected() && performance.now() < endMs) await this.#changes.next(endMs)
    this.#isOverdue = true
    this.#pump()
  }

  /** The requests that are made in one go are all in the queue when this runs. */
  #pumpSoon(): void {
    if (this.#isPumpDue) return
    this.#isPumpDue = true
    queueMicrotask(() => {
      this.#isPumpDue = false
      this.#pump()
    })
  }

  #pump(): void {
    clearTimeout(this.#timer)
    this.#queue.setPaced(false)
    if (this.#hasUnwanted) this.#flights.dropUnwanted()
    this.#hasUnwanted = false
    const { calls } = this.line
    if (this.#ending !== null) {
      while (this.#queue.head !== undefined) this.#queue.shift().reject(this.#ending)
      this.#flights.end(this.#ending)
    } else if (calls?.isOpen) {
      const { isClear, waitMs } = this.#flights.send(calls)
      const dueMs = Math.min(waitMs, isClear ? this.#sendQueued(calls) : waitMs)
      if (Number.isFinite(dueMs)) this.#timer = setTimeout(() => this.#pump(), dueMs)
    }
    this.#watchNode()
    this.#changes.notify()
  }

  /** Makes the next batch. Returns how long that has to wait, if only time holds it back. */
  #sendQueued(calls: Calls): number {
    const terms = Terms.of(calls)
    for (let head = this.#queue.head; head !== undefined; head = this.#queue.head) {
      if (calls.isUntrusted && this.#leavesBadTerms(terms, head.request)) break
      const { payload, isRaw, isInSeries, sendUnsigned } = head.request
      if (sendUnsigned !== undefined && !calls.isUntrusted && terms?.signedOnly !== true) {
        // A ledger would run it before the batches under way.
        if (this.#flights.size > 0 && !this.#isOverdue) break
        this.#queue.shift().resolve(sendUnsigned())
      } else if (terms === null) this.#queue.shift().reject(cannotSign(calls.url))
      else if (batchBytesOf(payload) > terms.batchBytes) this.#queue.shift().reject(tooLarge(payload, terms, calls.url))
      else {
        const window = this.#roomFor(terms, isInSeries === true)
        if (this.#flights.size >= FLIGHTS_MAX || window < 1) break
        const gatherMs = isRaw || this.#isFlushing ? 0 : this.#flights.size * GATHER_MS
        const waitMs = Math.max(this.#queue.waitMs, this.#sealedMs + gatherMs - performance.now())
        this.#queue.setPaced(this.#queue.waitMs > 0)
        if (waitMs > 0) return waitMs
        if (!this.#awaitsTime(calls, terms, head.request.lifeMs)) void this.#seal(terms, window)
        break
      }
    }
    return Number.POSITIVE_INFINITY
  }

  /** How many requests the next batch may hold. A closing client hands over all that it can. */
  #roomFor(terms: Terms, isInSeries: boolean): number {
    if (this.#isFlushing) return terms.batchMessages
    if (isInSeries) return this.#flights.size > 0 ? 0 : Math.min(terms.fits, this.#window.seriesRoom)
    return this.#window.roomBeside(this.#flights.underWay, terms)
  }

  /** An untrusted node's terms may fail a request only after the other nodes have been tried. */
  #leavesBadTerms(terms: Terms | null, { payload, lifeMs }: Outgoing): boolean {
    const isLate = this.#believed === null && Date.now() - (terms?.nodeMs ?? 0) > lifeMs / 2
    if (!isLate && batchBytesOf(payload) <= (terms?.batchBytes ?? 0)) {
      this.#search.end()
      return false
    }
    this.#search.resumeIfDue()
    return this.#search.move() && this.line.leave('its limits or its clock would fail a request')
  }

  /**
   * True while the client fetches a proof of the time. A batch is signed only once, so a slow clock must be corrected
   * first.
   */
  #awaitsTime(calls: Calls, terms: Terms, lifeMs: number): boolean {
    if (this.#isAskingTime) return true
    const proof = this.options.maker.clock.catchUp([calls], terms, lifeMs)
    this.#isAskingTime = proof !== null
    void proof?.then(() => {
      this.#isAskingTime = false
      this.#pump()
    })
    return this.#isAskingTime
  }

  async #seal(terms: Terms, window: number): Promise<void> {
    const callers = this.#queue.takeBatch(terms, window)
    const { isRaw, lifeMs, wantsReceipt: wantsReceipts, onTicket } = (callers[0] as Sender).request
    const messages = callers.map(({ request }) => request.payload)
    const { maker } = this.options
    // An untrusted node must not make this machine's clock look slow, and a trusted node that was left may be slow itself.
    const nodeMs = Math.max(this.#believed?.nodeMs ?? 0, Math.min(terms.nodeMs, maker.clock.nowMs(terms.network)))
    const batch = maker.make({ network: terms.network, nodeMs, lifeMs, isRaw, wantsReceipts, messages })
    const flight = this.#flights.add(batch, callers)
    this.#sealedMs = performance.now()
    this.#signing++
    try {
      await maker.sign(batch, onTicket)
      // The batch may leave only from this step on, or it could both be sent and have its requests signed again.
      batch.isSigned = callers.every(({ isWanted }) => isWanted)
      if (batch.isSigned) for (const caller of callers) this.#flightOf.set(caller, flight)
      else {
        // A caller who has left meanwhile has no ticket, so its request must not run.
        this.#flights.remove(flight)
        this.#queue.putBack(callers)
      }
    } catch (error) {
      this.#flights.fail(flight, error)
    }
    this.#signing--
    this.#pump()
  }

  /**
   * Fails over if a node takes too long for an outcome. The timeout doubles after each round of all nodes, because the
   * network may just be slow.
   */
  #watchNode(): void {
    const isOwed = this.#flights.size > 0 || (this.line.calls === null && this.hasUnsent)
    if (!isOwed || this.#ending !== null) return void this.#resetFailoverTimer(0)
    if (this.#watched !== this.#flights.oldest) this.#resetFailoverTimer(0)
    this.#watched = this.#flights.oldest
    if (this.#cancelFailover !== undefined) return
    const { patienceMs, nodes } = this.options
    const firstMs = patienceMs * (nodes > 1 ? 1 : SINGLE_NODE_TIMEOUT_FACTOR)
    const waitMs = backoffAfter(Math.floor(this.#failovers / nodes), { firstMs })
    this.#cancelFailover = this.line.transfers.setTimeout(
      () => {
        const hasLeft = this.line.leave(`it did not answer a request within ${waitMs} ms`)
        this.#resetFailoverTimer(this.#failovers + Number(hasLeft))
        this.#watchNode()
      },
      Math.min(waitMs, TIMER_MS_MAX),
      nodes > 1 && this.#failovers === 0 ? FIRST_EXCUSED_MAX_MS : undefined
    )
  }

  #resetFailoverTimer(failovers: number): void {
    this.#cancelFailover?.()
    this.#cancelFailover = undefined
    this.#failovers = failovers
  }
}

function tooLarge(payload: Uint8Array, terms: Terms, url: string): HotPocketClientError {
  const most = Math.max(0, terms.batchBytes - batchBytesOf(payload) + payload.length)
  const message = `the request has ${payload.length} bytes, and this node takes at most ${most}`
  return new HotPocketClientError('input_refused', message, { url })
}
