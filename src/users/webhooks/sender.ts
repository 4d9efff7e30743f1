/**
 * Delivers the events of one webhook, one after another, and repeats each until it succeeds.
 *
 * Invariant: the cursor passes an event only after the receiver has given a final answer and the reply has run, or because the
 * operator says so. It never passes a gap: the sender stops there. The cursor is stored a moment after it has moved, so
 * a crash repeats the last events, and loses none. A halt between a response and its reply keeps that response.
 */
import type { Logger } from 'pino'
import { type Cursor, isBefore, parseCursor } from '../../base/codec/events/cursor.ts'
import type { WebhookAttempt, WebhookFault, WebhookStatus } from '../../base/model/webhook.ts'
import { DAY_MS } from '../../base/util/duration.ts'
import { backoffAfter, pause } from '../../base/util/pause.ts'
import type { EventService } from '../events/types.ts'
import type { Integration, Webhook } from '../integrations/types.ts'
import { isCall } from './api-call.ts'
import { type Delivered, Delivery } from './delivery.ts'
import { Receiver } from './receiver.ts'
import { follow } from './stream.ts'
import { DeliveryError, type OwedReply, type Progress, type Replier, type WebhookEvent } from './types.ts'

/** Later events wait for a failing one, so the pause stays far shorter than the hours that the specification suggests. */
const BACK_OFF = { firstMs: 500, mostMs: 120_000, jitter: 0.2 }
/** Outputs that no peer had may come back with that peer. The event log asks again after a minute. */
const RESUBSCRIBE_MS = { missing: 61_000, refused: 1000 }
/** A backlog is read in chunks. The lag must not seem to vanish between two of them. */
const LINGER_MS = 1000
/** A fault that lasts is logged this often. */
const LOG_MS = 600_000
const REFUSAL_LENGTH_MAX = 200
const ATTEMPTS_KEPT = 10
/** One 404 may just mean an unknown customer. This many in a row suggest a wrong URL. */
const NOT_FOUND_MIN = 3
/** A corrected contract may never use the same topic again, so the warning also ends by itself. */
const PUBLIC_CALL_MS = 7 * DAY_MS
const PUBLIC_TOPICS_KEPT = 8
/** How often a sender asks again whether it may call. */
const TURN_MS = 100
/** An API may not recognise a repeated call, so an edit or a failing node lets an attempt finish within this time. */
const GRACE_MS = 3000

const INTERNAL = { code: 'internal', message: 'the node has failed, and its log says why' }
const STOP_REASONS = {
  pruned: 'this node does not keep the ledgers with its next events',
  missing: 'neither this node nor its peers have its next events',
  forked: 'its last ledger is not in this chain: a restore or a recovery has undone it, with any events that it had',
  gone: 'the receiver answers with the status 410, and so asks for no more events'
}

export type WebhookIntegration = Integration & { readonly webhook: Webhook }

export interface SenderOptions {
  events: Pick<EventService, 'subscribe'>
  createReplier(integration: Integration): Replier
  /** Asked before each attempt. */
  mayCall(sender: Sender): boolean
  /** `progress` has changed. */
  onProgress(): void
  log: Logger
  /** The ledgers' time, by which an event's age counts. Receivers know nothing of it, so signatures use the machine's. */
  clock?: { now(): number } | undefined
  backOff?: typeof BACK_OFF
  /** When the node first started after its last restore, or 0. */
  restoredMs: number
}

const routeOf = ({ method, url, api }: Webhook): string => `${method} ${url} ${api}`

export class Sender {
  integration: WebhookIntegration
  progress: Progress
  private readonly options: SenderOptions
  /** The event that is being delivered, the cursor after it, and how many attempts have failed. */
  pending: { event: WebhookEvent; cursor: string; failures: number } | null = null
  /** False until an event has been delivered, or none has been found to wait. */
  hasAdvanced = false
  /** The latest attempts, oldest first. */
  readonly attempts: WebhookAttempt[] = []
  /** True during an attempt. */
  isCalling = false
  #isHalting = false
  #searched: (() => Cursor) | null = null
  #rejected = 0
  /** The latest final answers in a row that were 404 or 405, and the settings with which they came. */
  #notFound = { route: '', count: 0 }
  readonly #counts = { delivered: 0, failed: 0, refused: 0 }
  #lastError: WebhookFault | null = null
  #lastDelivery = { lagMs: 0, atMs: 0 }
  #logged = { code: '', atMs: 0 }
  /** While the next events are missing: the first ledger after them. */
  afterMissing: number | null = null
  #run: { ending: AbortController; done: Promise<void> } | null = null

  constructor(integration: WebhookIntegration, progress: Progress, options: SenderOptions) {
    this.integration = integration
    this.progress = progress
    this.options = options
  }

  get cursor(): Cursor {
    return parseCursor(this.progress.cursor) as Cursor
  }

  /** How far the ledgers are searched. `cursor` follows only with the next event or heartbeat. */
  get searched(): Cursor {
    return this.#searched?.() ?? this.cursor
  }

  get stop(): Progress['stop'] {
    return this.progress.stop ?? (this.afterMissing === null ? undefined : 'missing')
  }

  get lagMs(): number {
    const sinceMs = this.pending?.event.timeMs ?? (this.stop && this.cursor.timeMs)
    if (typeof sinceMs === 'number') return Math.max(0, (this.options.clock ?? Date).now() - sinceMs)
    return performance.now() - this.#lastDelivery.atMs < LINGER_MS ? this.#lastDelivery.lagMs : 0
  }

  /**
   * True if the pending call may have been made before a restore, and the operator has not resumed since. A reply in the
   * ledgers shows that it was made, but a missing one shows nothing, because the restore may have undone it.
   */
  get isInDoubt(): boolean {
    const knownMs = Math.max(this.pending?.event.timeMs ?? Infinity, this.progress.movedMs ?? 0)
    return this.integration.webhook.api === true && knownMs < this.options.restoredMs
  }

  get #notFoundCount(): number {
    return this.#notFound.route === routeOf(this.integration.webhook) ? this.#notFound.count : 0
  }

  status(): Omit<WebhookStatus, 'resumeFrom' | 'keptUntilMs'> {
    const { stop, pending, cursor, integration } = this
    const publicCalls = this.progress.publicCalls?.filter((each) => Date.now() - each.atMs < PUBLIC_CALL_MS) ?? []
    const atMs = this.#lastError?.atMs ?? this.progress.lagsSinceMs ?? Date.now()
    return {
      name: integration.name,
      origin: new URL(integration.webhook.url).origin,
      state: stop ? 'stopped' : pending?.failures ? 'failing' : 'ok',
      seq: pending ? pending.event.seq - 1 : cursor.count === null ? cursor.seq : cursor.seq - 1,
      lagMs: this.lagMs,
      event: pending?.event.id ?? null,
      ...this.#counts,
      ...(integration.webhook.api && { rejected: this.#rejected }),
      ...(this.#notFoundCount >= NOT_FOUND_MIN && { notFound: this.#notFoundCount }),
      ...(integration.webhook.api && publicCalls.length > 0 && { publicCalls }),
      lastError: stop ? { code: stop, reason: STOP_REASONS[stop], atMs } : this.#lastError
    }
  }

  /** The sender must be halted. */
  moveTo(progress: Progress): void {
    const { owed } = this.progress
    this.progress = { ...progress, stop: undefined, owed: undefined }
    this.owe(owed, progress.owed)
    this.pending = null
    this.afterMissing = null
  }

  /** Keeps the first reply whose event the cursor has not passed, beginning with the one that is already owed. */
  owe(...replies: (OwedReply | undefined)[]): void {
    const isOpen = (each?: OwedReply) => each && isBefore(this.cursor, parseCursor(each.cursor) as Cursor)
    this.progress.owed = [this.progress.owed, ...replies].find(isOpen)
  }

  start(): void {
    if (this.#run !== null || this.progress.sinceMs !== undefined) return
    if (this.progress.addressedSinceMs === undefined) {
      this.progress.addressedSinceMs = (this.options.clock ?? Date).now()
      this.options.onProgress()
    }
    this.#isHalting = false
    const ending = new AbortController()
    this.pending = null
    this.afterMissing = null
    this.#run = { ending, done: this.#work(ending.signal) }
  }

  /** Begins no other attempt, and ends the current one after `graceMs`. `pending` stays as it is. */
  async halt(graceMs?: number): Promise<void> {
    const { webhook, nodes } = this.integration
    const untilMs = performance.now() + (graceMs ?? (webhook.api || nodes ? GRACE_MS : 0))
    this.#isHalting = true
    while (this.#run && this.isCalling && performance.now() < untilMs) await pause(10, this.#run.ending.signal)
    this.#run?.ending.abort()
    await this.#run?.done
    this.#run = null
  }

  async #work(signal: AbortSignal): Promise<void> {
    const { integration, options } = this
    const receiver = new Receiver(integration.webhook)
    const replier = integration.webhook.reply ? options.createReplier(integration) : null
    while (!signal.aborted && this.progress.stop === undefined) {
      await this.#follow(receiver, replier, signal).catch((error: unknown) => this.#fail(error))
      this.#searched = null
      if (this.progress.stop === undefined) await pause(RESUBSCRIBE_MS[this.stop ? 'missing' : 'refused'], signal)
    }
    receiver.close()
  }

  async #follow(receiver: Receiver, replier: Replier | null, signal: AbortSignal): Promise<void> {
    const { publicKey: user, webhook } = this.integration
    const onOpen = (searched: () => Cursor) => (this.#searched = searched)
    const choice = { user, patterns: webhook.topics, cursor: this.progress.cursor, onOpen }
    for await (const message of follow(this.options.events, choice, signal)) {
      if (message.type === 'gap') return this.#stopAt(message.code, message.cursor)
      if (message.type !== 'event' && message.type !== 'progress') continue
      // While the hub waits for missing outputs, its heartbeat repeats the cursor before them.
      if (message.type === 'event' || message.cursor !== this.progress.cursor) this.afterMissing = null
      if (message.type === 'event') {
        this.pending = { ...message, failures: 0 }
        if (webhook.api) this.#noteReaders(message.event, message.isPublic)
        const isAddressed = !message.isPublic || message.event.timeMs < (this.progress.addressedSinceMs ?? 0)
        const { givenUpMs, owed } = this.progress
        const before = {
          givenUpMs,
          isInDoubt: this.isInDoubt,
          owed: owed?.cursor === message.cursor ? owed : undefined
        }
        const delivery = new Delivery(webhook, { ...message.event, isAddressed }, receiver, replier, before)
        if (!(await this.#deliver(this.pending, delivery, signal))) return
        this.#lastDelivery = { lagMs: this.lagMs, atMs: performance.now() }
        this.pending = null
      }
      this.hasAdvanced ||= message.type === 'event' || message.isLive
      this.progress.cursor = message.cursor
      if (this.progress.owed) this.owe()
      this.options.onProgress()
    }
  }

  /** Returns false if the sender was halted or has stopped. */
  async #deliver(pending: NonNullable<Sender['pending']>, delivery: Delivery, signal: AbortSignal): Promise<boolean> {
    const { event } = pending
    const { webhook, name } = this.integration
    const backOff = this.options.backOff ?? BACK_OFF
    const startMs = Date.now()
    const { owed } = this.progress
    while (!signal.aborted) {
      if (this.#isHalting || !this.options.mayCall(this)) {
        await pause(TURN_MS, signal)
        continue
      }
      try {
        const { rejection, refusal } = await this.#attempt(delivery, event, signal)
        if (rejection !== null) this.#noteRejection(event, rejection)
        if (refusal !== null) this.#noteRefusal(event, refusal)
        else if (pending.failures > 0 && this.#logged.atMs >= startMs)
          this.options.log.info(`the webhook of ${name} delivers again`)
        this.#counts.delivered++
        return true
      } catch (error) {
        const { code = '', retryAfterMs = 0 } = error instanceof DeliveryError ? error : {}
        if (code === 'aborted' && webhook.api)
          this.options.log.warn(
            `the webhook of ${name} cannot wait for the response to ${event.id}, and may repeat that call`
          )
        if (signal.aborted) break
        // The next call opens a new connection, and so cannot fail in this way again.
        if (code === 'stale') continue
        this.#counts.failed++
        const pauseMs = backoffAfter(pending.failures++, backOff) * (1 - backOff.jitter * Math.random())
        if (code === 'status_410') {
          this.#stopAt('gone')
          break
        }
        this.#fail(error)
        await pause(Math.max(pauseMs, retryAfterMs), signal)
      }
    }
    this.progress.owed = delivery.toOwed(pending.cursor) ?? owed
    if (this.progress.owed) this.options.onProgress()
    return false
  }

  async #attempt(delivery: Delivery, { id }: WebhookEvent, signal: AbortSignal): Promise<Delivered> {
    const atMs = Date.now()
    const record = (outcome: WebhookAttempt['outcome'], reason: string | undefined): void => {
      const durationMs = Date.now() - atMs
      this.attempts.push({ atMs, durationMs, event: id, outcome, ...delivery.seen, ...(reason && { reason }) })
      if (this.attempts.length > ATTEMPTS_KEPT) this.attempts.shift()
    }
    this.isCalling = true
    try {
      const delivered = await delivery.attempt(signal)
      const refusal = delivered.refusal === null ? undefined : 'the contract has refused the reply'
      const { status } = delivery.seen
      const outcome = delivered.rejection ? 'rejected' : status === null ? 'unsent' : 'delivered'
      record(outcome, refusal ?? delivered.rejection?.message)
      if (status !== null) this.#noteFinalStatus(status)
      return delivered
    } catch (error) {
      if (!signal.aborted) record('failed', (error instanceof DeliveryError ? error : INTERNAL).message)
      throw error
    } finally {
      this.isCalling = false
    }
  }

  #noteReaders(event: WebhookEvent, isPublic: boolean): void {
    const { progress, integration } = this
    if (isPublic && !isCall(integration.webhook, event.value)) return
    const others = progress.publicCalls?.filter(({ topic }) => topic !== event.topic)
    const call = { topic: event.topic, atMs: Date.now() }
    progress.publicCalls = isPublic ? [...(others ?? []), call].slice(-PUBLIC_TOPICS_KEPT) : others
  }

  #noteFinalStatus(status: number): void {
    this.progress.givenUpMs = status >= 500 ? Date.now() : undefined
    const count = status === 404 || status === 405 ? this.#notFoundCount + 1 : 0
    this.#notFound = { route: routeOf(this.integration.webhook), count }
  }

  #noteRejection({ id }: WebhookEvent, { code, message }: DeliveryError): void {
    this.#rejected++
    this.#lastError = { code, reason: `${id} was given up: ${message}`, atMs: Date.now() }
    // A declined card is the contract's business. Without a reply, only the operator can learn of it.
    if (this.integration.webhook.reply && code.startsWith('status_')) return
    this.options.log.warn(`the webhook of ${this.integration.name} goes on, and ${this.#lastError.reason}`)
  }

  #stopAt(code: NonNullable<Progress['stop']>, afterGap = ''): void {
    if (code === 'missing') this.afterMissing = (parseCursor(afterGap) ?? this.cursor).seq + 1
    else this.progress.stop = code
    this.options.onProgress()
    this.#note(code, STOP_REASONS[code], 'has stopped')
  }

  #fail(error: unknown): void {
    const { code, message } = error instanceof DeliveryError ? error : INTERNAL
    if (code === INTERNAL.code && this.#logged.code !== code)
      this.options.log.error({ err: error }, 'A webhook could not be served.')
    this.#note(code, message, 'fails, and is tried again')
  }

  #noteRefusal({ id }: WebhookEvent, refusal: string): void {
    this.#counts.refused++
    const quoted = JSON.stringify(refusal.slice(0, REFUSAL_LENGTH_MAX))
    this.#note('refused', `the contract has refused the reply to ${id}: ${quoted}`, 'goes on')
  }

  #note(code: string, reason: string, consequence: string): void {
    const atMs = Date.now()
    this.#lastError = { code, reason, atMs }
    // A receiver that alternates between faults must not fill the log either.
    const quietMs = code === this.#logged.code ? LOG_MS : this.stop ? 0 : LOG_MS / 60
    if (atMs - this.#logged.atMs < quietMs) return
    this.#logged = { code, atMs }
    this.options.log.warn(`the webhook of ${this.integration.name} ${consequence}: ${reason}`)
  }
}
