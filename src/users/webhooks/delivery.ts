/**
 * Makes the attempts to deliver one event: calls the receiver, decides whether its answer is final, and runs the reply.
 * The sender pauses between the attempts.
 *
 * With `maxAttempts`, a call that keeps getting 5xx is given up. One call cannot show whether the fault is its own or
 * the whole service's, so the next is not given up within a day: an outage costs one call a day.
 */
import type { WebhookAttempt } from '../../base/model/webhook.ts'
import { DAY_MS } from '../../base/util/duration.ts'
import { formatCount } from '../../base/util/format.ts'
import type { Webhook } from '../integrations/types.ts'
import { InvalidCall } from './api-call.ts'
import { encodeDelivery, encodeReply } from './messages.ts'
import { isSuccess, type Receiver, targetOf } from './receiver.ts'
import { excerptOf } from './secrets.ts'
import {
  DeliveryError,
  type OwedReply,
  type Progress,
  type Replier,
  type WebhookEvent,
  type WebhookResponse
} from './types.ts'

/** Bad credentials, timeouts, locks and rate limits: time or the operator can cure these. */
const CURABLE = [401, 403, 407, 408, 421, 423, 425, 429]
/**
 * A 409 may mean that an earlier call with this Idempotency-Key is still running, as after a kill. It may also mean
 * "exists already" for good. So it is final only after this many attempts, which take about two minutes.
 */
const CONFLICTS_MAX = 9

/** Every integration with the topic gets such an event, so each would make the call. */
const NOT_ADDRESSED = "the event is not addressed to this integration: use emitTo with the integration's public key"
const IN_DOUBT =
  'the node was restored, and may have made this call before: skip each call that the service has got, and then resume'

/** A contract may take 0 or a 4xx for "nothing has happened", so a skipped call always has a 5xx. */
export const SKIPPED = {
  status: 504,
  base64: '',
  effect: 'unknown',
  error: 'the operator has skipped the call'
} as const

export interface Delivered {
  /** Why the call has failed for good. */
  rejection: DeliveryError | null
  /** Why the contract has refused the reply. */
  refusal: string | null
}

function describeFailure({ status, retryAfterMs, error, effect }: WebhookResponse): DeliveryError {
  if (effect !== undefined) return new DeliveryError('given_up', `${error}, so its effect is unknown`)
  if (error !== undefined) return new DeliveryError('invalid_call', error)
  const hint = status >= 300 && status < 400 ? ', and redirects are not followed' : ''
  return new DeliveryError(`status_${status}`, `the receiver answers with the status ${status}${hint}`, retryAfterMs)
}

export class Delivery {
  private readonly webhook: Webhook
  private readonly event: WebhookEvent & { isAddressed: boolean }
  private readonly receiver: Receiver
  private readonly replier: Replier | null
  /** `owed` must be this event's. */
  private readonly before: Pick<Progress, 'givenUpMs' | 'owed'> & { isInDoubt?: boolean }
  /** What the operator may see of the latest attempt's response. */
  seen: Pick<WebhookAttempt, 'status' | 'excerpt'> = { status: null }
  /** A final answer whose reply has yet to run. The receiver is not called again for it. */
  #kept: WebhookResponse | undefined
  /** A plain webhook calls again after its reply has failed, but not merely because of a halt. */
  #latest: WebhookResponse | undefined
  #conflicts = 0
  #serverErrors = 0

  constructor(
    webhook: Webhook,
    event: WebhookEvent & { isAddressed: boolean },
    receiver: Receiver,
    replier: Replier | null,
    before: Pick<Progress, 'givenUpMs' | 'owed'> & { isInDoubt?: boolean } = {}
  ) {
    this.webhook = webhook
    this.event = event
    this.receiver = receiver
    this.replier = replier
    this.before = before
    this.#kept = before.owed && { ...before.owed, body: Buffer.from(before.owed.base64, 'base64') }
    if (before.owed?.status && before.owed.error !== SKIPPED.error) this.seen = { status: before.owed.status }
  }

  /** The final response, in the form that outlasts this delivery. */
  toOwed(cursor: string): OwedReply | undefined {
    const response = this.#kept ?? this.#latest
    if (response === undefined) return undefined
    const { status, body, omitted, error, effect } = response
    return { cursor, status, base64: omitted ? '' : body.toString('base64'), omitted, error, effect }
  }

  /** @throws DeliveryError if another attempt must follow */
  async attempt(signal: AbortSignal): Promise<Delivered> {
    const { webhook, event, replier } = this
    if (this.#kept === undefined) this.seen = { status: null }
    // A service forgets an Idempotency-Key after a day or so. A node that is restored later must not pay again.
    if (webhook.api && this.#kept === undefined && (await replier?.hasReplied(event, signal)))
      return { rejection: null, refusal: null }
    const response = this.#kept ?? (await this.#call(signal))
    this.#kept = webhook.api || response.omitted || response.effect ? response : undefined
    const refusal = replier && (await this.#reply(replier, response, signal))
    return { rejection: isSuccess(response.status) ? null : describeFailure(response), refusal }
  }

  async #call(signal: AbortSignal): Promise<WebhookResponse> {
    if (this.webhook.api && !this.event.isAddressed) return { status: 0, body: Buffer.alloc(0), error: NOT_ADDRESSED }
    try {
      const message = encodeDelivery(this.webhook, this.event, Date.now())
      if (this.before.isInDoubt) throw new DeliveryError('restored', IN_DOUBT)
      const response = await this.receiver.call(message, signal)
      const { status, body } = response
      this.seen = { status, ...(!isSuccess(status) && { excerpt: excerptOf(this.webhook, body) }) }
      if (isSuccess(status) || this.#isFinal(response, message.target)) return response
      return this.#giveUp(response)
    } catch (error) {
      if (error instanceof InvalidCall) return { status: 0, body: Buffer.alloc(0), error: error.message }
      throw error
    }
  }

  /** @throws DeliveryError unless the call has used up its attempts */
  #giveUp(response: WebhookResponse): WebhookResponse {
    const { status, retryAfterMs = 0 } = response
    const { maxAttempts = Number.POSITIVE_INFINITY } = this.webhook
    const failure = describeFailure(response)
    // With Retry-After, the service says that the fault is its own, and will pass.
    if (status < 500 || status > 599 || retryAfterMs > 0 || ++this.#serverErrors < maxAttempts) throw failure
    if (Date.now() - (this.before.givenUpMs ?? 0) < DAY_MS)
      throw new DeliveryError(
        failure.code,
        `${failure.message}; the call before was given up, so the service may be down, and this one is kept for up to a day`
      )
    const error = `the call has got ${formatCount(this.#serverErrors, '5xx response')}`
    return { status, body: Buffer.alloc(0), error, effect: 'unknown' }
  }

  #isFinal({ status, retryAfterMs = 0 }: WebhookResponse, target: string): boolean {
    const { api, reply, url } = this.webhook
    if (!api || status < 400 || status > 499 || CURABLE.includes(status) || retryAfterMs > 0) return false
    if (status === 409) return ++this.#conflicts >= CONFLICTS_MAX
    // The operator's own URL is wrong or revoked. Every event would be lost, and no contract would hear of it.
    const isUrlDead = [404, 405, 410].includes(status) && target === targetOf(url)
    return reply || !isUrlDead
  }

  async #reply(replier: Replier, response: WebhookResponse, signal: AbortSignal): Promise<string | null> {
    try {
      const message = encodeReply(this.webhook, this.event, response)
      // Only now is it known to hold no secret.
      this.#latest = response
      return await replier.reply(this.event, message, signal)
    } catch (error) {
      if (!(error instanceof DeliveryError) || response.omitted) throw error
      if (error.code === 'reply_too_large') this.#kept = { ...response, omitted: 'too_large' }
      else if (error.code === 'secret' && this.webhook.api) this.#kept = { ...response, omitted: 'secret' }
      else throw error
      return await this.#reply(replier, this.#kept, signal)
    }
  }
}
