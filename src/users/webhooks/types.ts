/** The interfaces between a webhook's sender, its receiver, and the node. See protocols/webhooks.md. */
import type { PublicCall, WEBHOOK_STOPS } from '../../base/model/webhook.js'

export interface WebhookEvent {
  /** The same at every attempt and at every node. */
  id: string
  topic: string
  /** The JSON that the contract emitted. It is never parsed, which would round large numbers. */
  value: Buffer
  seq: number
  index: number
  timeMs: number
}

export interface WebhookResponse {
  /** 0 if no call was made. */
  status: number
  /** Only its start, unless it may become a reply. */
  body: Buffer
  retryAfterMs?: number
  /** Why the reply goes without the body. */
  omitted?: 'too_large' | 'secret' | undefined
  /** Why no call was made, or why it was given up. */
  error?: string | undefined
  /** The call was given up, and the service may or may not have acted on it. */
  effect?: 'unknown' | undefined
}

/** A final response whose reply has yet to run. It holds no more than that reply will put into the ledgers. */
export interface OwedReply extends Pick<WebhookResponse, 'status' | 'omitted' | 'error' | 'effect'> {
  /** The cursor after its event. */
  cursor: string
  base64: string
}

/** An attempt has failed. The message is shown to the operator, and must hold no secret. */
export class DeliveryError extends Error {
  constructor(
    readonly code: string,
    message: string,
    readonly retryAfterMs = 0
  ) {
    super(message)
  }
}

/** What a node remembers of a webhook across restarts. */
export interface Progress {
  /** Every matching event up to this cursor is delivered, or was skipped by the operator. */
  cursor: string
  /** Set until a new webhook's first ledger is found: the time of its `add`. The cursor may lie before that. */
  sinceMs?: number | undefined
  /** The `addedMs` of the webhook for which this was stored. */
  addedMs?: number | undefined
  /** Why nothing is sent until the operator resumes. */
  stop?: (typeof WEBHOOK_STOPS)[number] | undefined
  /** Since when the webhook has lagged without a break. */
  lagsSinceMs?: number | undefined
  /** When the operator last chose the cursor. Between two nodes, the later choice wins, even if it goes back. */
  movedMs?: number | undefined
  /**
   * From this time on, only addressed events make API calls. Release 0.12 also called for other events, and drops this
   * key. A call that it has left waiting may have been begun, so that must be made, and not be reported as never made.
   */
  addressedSinceMs?: number | undefined
  publicCalls?: PublicCall[] | undefined
  /** When a call was given up, if the service has given no final response since. It may be down as a whole. */
  givenUpMs?: number | undefined
  /** Kept when the sender halts, so that the call is not made again. */
  owed?: OwedReply | undefined
}

export interface Replier {
  /** True if this node's ledgers hold a reply to the event that has taken effect. @throws DeliveryError */
  hasReplied(event: WebhookEvent, signal: AbortSignal): Promise<boolean>
  /**
   * Runs the message as the reply to this event, unless a reply to it has taken effect. Events must come in order.
   *
   * @returns the contract's reason if it has refused the reply, and otherwise null
   * @throws DeliveryError
   */
  reply(event: WebhookEvent, message: Uint8Array, signal: AbortSignal): Promise<string | null>
}
