/**
 * Retries a client's signed batches until each has an outcome, and keeps them in order. `Outbox` drives it.
 *
 * A flight is a batch between its signing and its outcome. Resending is safe, because ledgers execute the same bytes at
 * most once. Order is the hard part: a node handles a connection's batches in order, but may reject one, for example as
 * `busy`, and accept the next. Such a rejection is called a setback here.
 *
 * Invariants:
 * - Nothing is sent after a resent batch until that batch has an outcome, or is set aside. A batch is set aside once it
 *   cannot be reordered any more: a ledger has it, or it is sent only to ask for its outcome.
 * - A batch with a setback is resent only if no later batch is still at a node.
 * - A caller is told "refused" only if no node can have accepted the batch (`mayRun` is false).
 * - A request is signed again only if a receipt proves that it was not run. A lying node could otherwise have it run
 *   as often as it likes. For a series, the validators' proof that its whole batch had no effect counts too.
 *
 * Example: batches 1 and 2 are sent, and the node rejects 1 as busy. If it rejects 2 as well, 1 is resent, and 2
 * follows after 1's outcome. If 2 runs instead, 1 must not run after it, so 1 fails. If another node may still have 1,
 * the client waits until 1 has expired, and then asks for its outcome.
 */

import { backoffAfter } from '../../base/util/pause.ts'
import type { Calls } from '../calls/calls.ts'
import type { CallLine } from '../calls/line.ts'
import { HotPocketClientError, isUncertain } from '../errors.ts'
import type { Notice } from '../messages.ts'
import type { Executed, SignedBatch } from './batch.ts'
import type { NoAnswers, Reply } from './outcome.ts'
import type { Caller, Sender } from './request-queue.ts'
import { Terms } from './terms.ts'

/** After these codes the same node may do better a moment later. */
const TRANSIENT_CODES = new Set(['busy', 'stopping', 'dropped', 'cancelled', 'catching_up'])
const RETRY_MS = { firstMs: 100, mostMs: 2000 }

/** A batch from its signing until its outcome. */
export interface Flight {
  readonly batch: SignedBatch
  /** By the index of their request. A batch from a ticket has only one. */
  readonly callers: (Caller | undefined)[]
  /** The ledgers that the client had heard of before the batch existed. */
  readonly heardBefore: readonly number[]
  /** It counts the client's own batches from 1. A batch from a ticket has none. */
  readonly number: number | null
  /** The requests of this batch and of all earlier ones that were under way when it was made. */
  readonly underWay: number
  /** Set while a node has the batch and has not replied. */
  cancel: (() => void) | null
  sends: number
  /** True once a node has got the batch without refusing it. */
  mayRun: boolean
  /** The last reply, if it has left the batch outside every ledger. */
  setback: NoAnswers | null
  /** True if later batches need not wait: a ledger has this one, or it is only asked about after its expiry. */
  isAside: boolean
  /** The earliest time for the next send, on the monotonic clock. */
  notBeforeMs: number
  /** How often a node was unable to tell the outcome. */
  inconclusiveReplies: number
  /** Results that say "not run", while the batch is sent once more for their receipts. */
  unproven: Executed[] | null
}

export interface FlightEvents {
  /** A batch has ended, or wants to be sent again. */
  changed(): void
  /** A batch has its answers. `notRun` are its callers whose requests must be signed again, before all that wait. */
  answered(flight: Flight, notRun: Caller[], answerBytes: number): void
  /** A batch of a series has failed as a whole. Its requests must be signed again, in smaller batches. */
  split(callers: Sender[]): void
  /** A ledger with a batch was void or failed. */
  lostLedger(notice: Notice): void
  /** A caller has got a ticket in place of an outcome. */
  leftInDoubt(batch: SignedBatch): void
}

/** The batches in flight, oldest first. */
export class Flights {
  private readonly line: CallLine
  private readonly nodes: number
  private readonly events: FlightEvents
  readonly #flights = new Set<Flight>()
  /** How many batches this client has made. */
  #made = 0

  /** @param nodes how many nodes the client can move between */
  constructor(line: CallLine, nodes: number, events: FlightEvents) {
    this.line = line
    this.nodes = nodes
    this.events = events
  }

  get size(): number {
    return this.#flights.size
  }

  /** The requests of all batches that are not set aside. */
  get underWay(): number {
    let count = 0
    for (const { callers, isAside } of this.#flights) if (!isAside) count += callers.length
    return count
  }

  get oldest(): Flight | undefined {
    return this.#flights.values().next().value
  }

  add(batch: SignedBatch, callers: Flight['callers']): Flight {
    const flight: Flight = {
      batch,
      callers,
      heardBefore: batch.isResumed ? [] : this.line.seen.heard,
      number: batch.isResumed ? null : ++this.#made,
      underWay: this.underWay + callers.length,
      cancel: null,
      sends: 0,
      mayRun: batch.isResumed,
      setback: null,
      isAside: batch.isResumed,
      notBeforeMs: 0,
      inconclusiveReplies: 0,
      unproven: null
    }
    this.#flights.add(flight)
    return flight
  }

  /** Sends what is due. Returns whether a new batch may follow, and the time until more is due. */
  send(calls: Calls): { isClear: boolean; waitMs: number } {
    let waitMs = Number.POSITIVE_INFINITY
    for (const flight of this.#flights) {
      if (flight.cancel === null && flight.batch.isSigned && !this.#awaitsLater(flight)) {
        const restMs = flight.notBeforeMs - performance.now()
        if (restMs > 0) waitMs = Math.min(waitMs, restMs)
        else this.#submit(flight, calls)
      }
      const isUnsure = flight.cancel === null || flight.sends > 1
      if (isUnsure && !flight.isAside) return { isClear: false, waitMs }
    }
    return { isClear: true, waitMs }
  }

  /** Called after a reconnect. Cancels the retry delays that the previous node's rejections have caused. */
  hurry(): void {
    for (const flight of this.#flights) if (flight.setback !== null) flight.notBeforeMs = 0
  }

  /** Forgets the batches whose callers have all stopped waiting. */
  dropUnwanted(): void {
    for (const flight of this.#flights) {
      if (flight.callers.some((caller) => caller?.isWanted)) continue
      this.#flights.delete(flight)
      flight.cancel?.()
    }
  }

  fail(flight: Flight, error: unknown): void {
    this.#flights.delete(flight)
    for (const caller of flight.callers) if (caller?.isWanted) caller.reject(this.explain(flight, caller, error))
  }

  remove(flight: Flight): void {
    this.#flights.delete(flight)
  }

  /** Adds the caller's ticket to an error that leaves the outcome open. */
  explain(flight: Flight, caller: Caller, error: unknown): unknown {
    if (!flight.batch.isSigned || !isUncertain(error)) return error
    // The ticket can make the whole batch run, so no other caller may hear that it was refused.
    flight.mayRun = true
    this.events.leftInDoubt(flight.batch)
    return flight.batch.withTicket(error, flight.callers.indexOf(caller))
  }

  /** No connection will follow. Batches that a node still has may yet be answered, or lost with their connection. */
  end(error: HotPocketClientError): void {
    const { message, url, closeCode, closeReason } = error
    for (const flight of this.#flights) {
      if (flight.cancel !== null) continue
      const unknown = `${message}; the request may or may not be executed`
      if (flight.mayRun) this.fail(flight, new HotPocketClientError('closed', unknown, { url, closeCode, closeReason }))
      else if (flight.setback !== null) this.fail(flight, flight.batch.explain(flight.setback, url ?? 'the node'))
      else {
        // No node has had this batch, so its callers need no ticket.
        this.#flights.delete(flight)
        for (const caller of flight.callers) caller?.reject(error)
      }
    }
  }

  #awaitsLater(flight: Flight): boolean {
    if (flight.setback === null) return false
    const all = [...this.#flights]
    return all.slice(all.indexOf(flight) + 1).some(({ cancel }) => cancel !== null)
  }

  #submit(flight: Flight, calls: Calls): void {
    const take = (reply: Reply): void => {
      flight.cancel = null
      this.#take(flight, reply, calls.url)
      this.events.changed()
    }
    const lose = (): void => {
      flight.cancel = null
      flight.mayRun = true
      this.#overtake(flight, calls.url)
      this.events.changed()
    }
    flight.sends++
    flight.setback = null
    if (flight.batch.bytes <= (Terms.of(calls)?.batchBytes ?? 0)) {
      flight.cancel = flight.batch.submit(calls, take, lose)
      return
    }
    // This node would close the connection, or take the call for an input.
    const refuse = () =>
      take({ status: 'refused', code: 'too_large', reason: 'it is too large for this node', seq: null })
    const timer = setTimeout(refuse)
    flight.cancel = () => clearTimeout(timer)
  }

  #take(flight: Flight, reply: Reply, url: string): void {
    const results = reply.status === 'answered' ? flight.batch.check(reply) : reply
    if (Array.isArray(results)) {
      this.line.seen.correct(flight.heardBefore, results[0]?.seq ?? 0)
      this.#overtake(flight, url)
      this.#answer(flight, results)
      return
    }
    if (flight.unproven !== null) {
      this.#answer(flight, flight.unproven)
      return
    }
    if (results.code === 'answers_dropped') this.line.seen.raise(results.seq)
    if (results.status !== 'refused' || flight.batch.distrustsRefusals) flight.mayRun = true
    if (results.seq !== null) this.#overtake(flight, url)
    if (results.status === 'not_executed' && results.seq !== null && !results.isHearsay && !flight.batch.isResumed) {
      const { code, seq, reason } = results
      this.events.lostLedger({ notice: code === 'void' ? 'ledger_void' : 'execution_failed', seq, reason })
    }
    if (!this.#isFinal(flight, results)) this.#retry(flight, results)
    else if (this.#wantsSplit(flight, results)) this.#split(flight, results, url)
    else this.#giveUp(flight, results, url)
  }

  /** True if a ledger has failed with a batch of a series, and a single request of it may be the cause. */
  #wantsSplit({ callers, number }: Flight, { status, seq }: NoAnswers): boolean {
    if (number !== this.#made || callers.length < 2 || !(callers[0] as Sender).request.isInSeries) return false
    return status === 'not_executed' && seq !== null
  }

  /** A node gathers the proof only for a batch that wants receipts, so the batch may have to be sent once more. */
  #split(flight: Flight, reply: NoAnswers, url: string): void {
    if (flight.batch.isProvenWithoutEffect(reply)) {
      this.#flights.delete(flight)
      this.events.split(flight.callers as Sender[])
    } else if (flight.batch.wantsReceipts) this.#giveUp(flight, reply, url)
    else flight.batch.demandReceipts()
  }

  /** Requests that were not run are sent again, unless they would then run after a later request. */
  #answer(flight: Flight, results: Executed[]): void {
    const last = results.at(-1)
    // A lone request may have handed out its ticket, which must stay true.
    const wantsRepeat = last?.isNotRun === true && flight.number === this.#made && results.length > 1
    const isProven = last?.receipt !== undefined
    if (wantsRepeat && !isProven && flight.unproven === null) {
      flight.unproven = results
      flight.mayRun = true
      flight.batch.demandReceipts()
      return
    }
    const notRun: Caller[] = []
    this.#flights.delete(flight)
    for (const [index, result] of results.entries()) {
      const caller = flight.callers[index]
      if (caller !== undefined && wantsRepeat && isProven && result.isNotRun) notRun.push(caller)
      else caller?.resolve(result)
    }
    const answerBytes = results.reduce((sum, { answer }) => sum + (answer?.payload.length ?? 0), 0)
    this.events.answered(flight, notRun, answerBytes)
  }

  #isFinal(flight: Flight, { status, code }: NoAnswers): boolean {
    if (status === 'not_executed' || code === 'answers_dropped') return true
    if (TRANSIENT_CODES.has(code)) return false
    if (!flight.mayRun) return true
    flight.inconclusiveReplies++
    return flight.inconclusiveReplies > this.nodes
  }

  #retry(flight: Flight, reply: NoAnswers): void {
    if (reply.seq !== null) flight.isAside = true
    else if (!flight.isAside) flight.setback = reply
    const backoffMs = backoffAfter(flight.sends - 1, RETRY_MS)
    // The wait after `too_many` holds only at that node, and outlasts the batch.
    const advisedMs = reply.code === 'too_many' ? undefined : reply.retryAfterMs
    // Without jitter, the clients that an overload has turned away would all return together.
    const pauseMs = advisedMs === undefined ? backoffMs : advisedMs * (0.5 + Math.random())
    flight.notBeforeMs = performance.now() + pauseMs
    const isOtherBetter = !TRANSIENT_CODES.has(reply.code) || reply.code === 'catching_up'
    if (isOtherBetter && this.nodes > 1) this.line.leave(`it could not say what became of a request: ${reply.reason}`)
  }

  #giveUp(flight: Flight, reply: NoAnswers, url: string): void {
    // One node's refusal says nothing of the node that had the batch before.
    const status = reply.status === 'refused' && flight.mayRun ? 'unknown' : reply.status
    this.fail(flight, flight.batch.explain({ ...reply, status }, url))
  }

  /** The batch `later` may have run, so earlier batches with a setback must not run any more. */
  #overtake(later: Flight, url: string): void {
    for (const flight of this.#flights) {
      if (flight === later) return
      const { setback } = flight
      if (setback === null) continue
      flight.setback = null
      flight.isAside = true
      flight.notBeforeMs = performance.now() + flight.batch.lifeLeftMs
      if (!flight.mayRun) this.#giveUp(flight, setback, url)
    }
  }
}
