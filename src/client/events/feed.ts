/**
 * The transport below a `Subscription`. It keeps the subscription open across reconnects by subscribing again from its
 * last cursor, and drops duplicate events. If a node reports a gap, lags or falls silent, the feed tries the other
 * nodes before it passes the problem on.
 */
import { type Cursor, isBefore, parseCursor } from '../../base/codec/events/cursor.ts'
import type { Age } from '../age.ts'
import type { Calls, Refusal } from '../calls/calls.ts'
import type { CallLine } from '../calls/line.ts'
import { type ClientErrorCode, HotPocketClientError } from '../errors.ts'
import { encodeMessage } from '../frames.ts'
import { Search, SHORT_STAY_MS } from '../search.ts'
import type { Confirmer } from '../verified/confirmer.ts'
import { followVerified } from '../verified/events.ts'
import { decodeMessages, type StreamMessage, SUBSCRIBE_CALL } from './messages.ts'

/** A node sends a heartbeat every 15 seconds. Browsers hide pings, and would otherwise need minutes to notice a frozen node. */
const SILENCE_MS = 45_000
/** At an untrusted node, a feed asks for a proof every 15 seconds. */
const UNPROVEN_MS = 25_000
/** Such a node could feign the transfer of a large message. */
const UNTRUSTED_EXCUSED_MS = 120_000
const RETRY_MS = { least: 500, spread: 1500, factorMax: 8 }

const ERROR_CODES = new Map<string, ClientErrorCode>([
  ['contract_error', 'contract_error'],
  ['failed', 'read_failed'],
  ['off', 'unsupported']
])

/** What a subscription needs of its client. */
export interface FeedHost {
  line: CallLine
  /** How many other nodes the client can move to. */
  otherNodes: number
  /** True if the client wants what the contract sends to it unasked, for which the ledgers must name its user. */
  listens(): boolean
  /** Set while the client is at an untrusted node. */
  confirmer?(): Confirmer | undefined
  /** True if the client has the option `trust`, so that its next read may be at an untrusted node. */
  hasTrust?: boolean
}

export interface FeedOptions {
  topics: readonly string[]
  cursor: string | null
  read: Uint8Array | null
  /** Takes the answer to `read` also from a node that is cut off. */
  acceptsStale?: boolean
  /** Asks for no events that are addressed to the client's key. */
  isAnonymous?: boolean
  /** Asks for the message `withheld`. */
  withheld?: true
  /**
   * @param bytes the size of the part that held the messages
   * @param age how old they may be, if they have come through an untrusted node
   */
  take(messages: StreamMessage[], bytes: number, age?: Age): void
  fail(error: HotPocketClientError): void
  /** No node serves the feed just now. It keeps trying. */
  interrupt?(reason: string): void
}

/** Keeps one subscription open from connection to connection, and passes each message on once. */
export class Feed {
  readonly #host: FeedHost
  readonly #options: FeedOptions
  /** The cursor after the last message that was delivered. */
  #cursor: string | null
  #cancel: (() => void) | null = null
  #unfollow = (): void => {}
  #timer: ReturnType<typeof setTimeout> | undefined
  #cancelSilence = (): void => {}
  /** It runs on across connections, so that a node cannot hide the lack of proofs by closing them. */
  #unproven: ReturnType<typeof setTimeout> | undefined
  #isPaused = false
  /** The questions in a row that got no proof. Each costs several validators, so retries slow down. */
  #failures = 0
  #hasBegun = false
  #isEnded = false
  readonly #search: Search
  /** What the client had seen when it first connected after the feed's last message. A fork may have undone just that. */
  #heardBefore: readonly number[] | null = null

  constructor(host: FeedHost, options: FeedOptions) {
    this.#host = host
    this.#options = options
    this.#search = new Search(host.otherNodes)
    this.#cursor = options.cursor
  }

  get line(): CallLine {
    return this.#host.line
  }

  start(): void {
    const up = (): void => {
      this.#heardBefore ??= this.#host.line.seen.heard
      this.reopen()
    }
    this.#unfollow = this.#host.line.follow({ up, ended: (error) => this.#options.fail(error) })
    if (this.#isEnded) this.#unfollow()
    else if (this.#host.line.calls === null) this.#options.interrupt?.('no node is connected')
  }

  /** While the feed is paused, the node keeps the events. */
  setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return
    this.#isPaused = isPaused
    this.#expectProof(false)
    this.reopen()
  }

  end(): void {
    this.#isEnded = true
    this.#expectProof(false)
    this.#unfollow()
    this.#close()
  }

  /** Subscribes again from the cursor. */
  reopen(): void {
    this.#close()
    const { calls } = this.#host.line
    if (calls === null || this.#isPaused || this.#isEnded) return
    const confirmer = this.#host.confirmer?.()
    if (confirmer !== undefined) return void this.#openVerified(calls, confirmer)
    if (!calls.serves('subscribe')) {
      return void this.#refused({
        code: 'off',
        reason: 'the node serves no events: use another node'
      })
    }
    const { topics, read, acceptsStale, isAnonymous, withheld } = this.#options
    const stale = (read !== null && acceptsStale) || undefined
    const anonymous = isAnonymous || undefined
    const after = read === null ? undefined : this.#host.line.seen.seq
    const head = encodeMessage(
      JSON.stringify({ topics, cursor: this.#cursor, listens: this.#host.listens(), after, stale, anonymous, withheld })
    )
    this.#cancel = calls.open(SUBSCRIBE_CALL, read === null ? head : Uint8Array.of(...head, 0x0a, ...read), {
      part: (part) => this.#takePart(part),
      answer: () => this.#retry('the node has ended a subscription'),
      refusal: (refusal) => this.#refused(refusal),
      loss: this.#lose
    })
    this.#watchSilence()
  }

  readonly #lose = ({ message }: Error): void => {
    this.#close()
    this.#options.interrupt?.(message)
  }

  #openVerified(calls: Calls, confirmer: Confirmer): void {
    if (this.#unproven === undefined) this.#expectProof(true)
    this.#cancel = followVerified(calls, confirmer, {
      ...this.#options,
      seen: this.#host.line.seen,
      cursor: () => this.#cursor,
      take: (messages, bytes, age) => {
        this.#failures = 0
        this.#expectProof(true)
        this.#takeMessages(messages, bytes, age)
      },
      retry: (reason) => {
        if (this.#search.isExhausted) this.#reportUnproven(reason)
        // The search may have ended here, after a node that is behind but would at least let the feed begin.
        this.#search.resumeIfDue(this.#hasBegun ? undefined : SHORT_STAY_MS)
        if (!this.#isEnded) this.#retry(reason, Math.min(++this.#failures, RETRY_MS.factorMax))
      },
      loss: this.#lose
    })
    this.#watchSilence()
  }

  #expectProof(isExpected: boolean): void {
    clearTimeout(this.#unproven)
    const report = (): void => this.#reportUnproven('no trusted node is in reach, and no other proves its events')
    this.#unproven = isExpected ? setTimeout(report, UNPROVEN_MS) : undefined
  }

  /** Before the first cursor, any message would pass for the start of the subscription. */
  #reportUnproven(reason: string): void {
    if (this.#cursor !== null || this.#hasBegun) this.#options.take([{ type: 'behind', reason }], reason.length)
  }

  #takePart(part: Uint8Array): void {
    const messages = decodeMessages(part)
    if (messages === null) return void this.#retry('the node has sent a malformed event')
    this.#expectProof(false)
    this.#takeMessages(messages, part.length)
  }

  #takeMessages(messages: StreamMessage[], bytes: number, age?: Age): void {
    this.#watchSilence()
    const taken: StreamMessage[] = []
    let leaving: string | null = null
    for (const message of messages) {
      if (message.type === 'state' && message.cutOff !== undefined && !this.#options.acceptsStale) {
        this.#search.resumeIfDue()
        leaving = 'the node is cut off from its network'
        break
      }
      if (message.type === 'behind') this.#search.resumeIfDue()
      // Another node may have what this one lacks.
      if ((message.type === 'gap' || message.type === 'behind') && !this.#search.isExhausted) {
        leaving = message.reason
        break
      }
      if (this.#accept(message)) taken.push(message)
    }
    this.#hasBegun ||= taken.length > 0
    if (taken.length > 0) this.#options.take(taken, bytes, age)
    if (leaving !== null && !this.#isEnded) this.#retry(leaving)
  }

  /** Moves the cursor. Returns false for an event that was passed on before. */
  #accept(message: StreamMessage): boolean {
    const { type, cursor } = message
    if (type === 'event' && this.#cursor !== null) {
      if (!isBefore(parseCursor(this.#cursor) as Cursor, parseCursor(cursor) as Cursor)) return false
    }
    if (type === 'gap' && message.code === 'forked') this.#host.line.seen.discard(this.#heardBefore ?? [])
    // A node that cannot check the cursor yet only repeats it.
    if ((cursor && cursor !== this.#cursor) || (type === 'progress' && message.isLive)) this.#heardBefore = null
    // No event tells of the ledgers before a start or a gap, so signers who lack them must not answer the next read.
    const isLeap = this.#host.hasTrust === true && (this.#cursor === null || type === 'gap')
    if (type === 'event' || type === 'state' || isLeap) this.#host.line.seen.raise(parseCursor(cursor ?? '')?.seq)
    if (type === 'withheld') this.#host.line.seen.raise(message.seq)
    if (type === 'progress' && message.isLive) this.#search.end()
    // After a gap without a cursor comes a state. A subscription without a cursor begins with one too.
    this.#cursor = cursor ?? (type === 'gap' ? null : this.#cursor)
    return true
  }

  #refused({ code, reason, isFinal }: Refusal): void {
    if (code === 'unavailable') this.#search.resumeIfDue()
    // A node that serves no reads or events will not change its mind.
    const isHopeless = isFinal === true || (code === 'off' && this.#search.isExhausted)
    if (isHopeless) this.#options.fail(new HotPocketClientError(ERROR_CODES.get(code) ?? 'refused', reason))
    else this.#retry(reason)
  }

  /** Moves to the next node while one is untried, and otherwise asks this one again. */
  #retry(reason: string, factor = 1): void {
    this.#close()
    this.#options.interrupt?.(reason)
    this.#timer = setTimeout(() => this.reopen(), factor * (RETRY_MS.least + Math.random() * RETRY_MS.spread))
    if (this.#search.move()) this.#host.line.leave(reason)
  }

  #watchSilence(): void {
    clearTimeout(this.#timer)
    this.#cancelSilence()
    this.#cancelSilence = this.#host.line.transfers.setTimeout(
      () => {
        this.#host.line.leave(`the node has been silent for ${SILENCE_MS / 1000} s`)
        this.reopen()
      },
      SILENCE_MS,
      this.#host.line.calls?.isUntrusted ? UNTRUSTED_EXCUSED_MS : undefined
    )
  }

  #close(): void {
    clearTimeout(this.#timer)
    this.#cancelSilence()
    this.#cancel?.()
    this.#cancel = null
  }
}
