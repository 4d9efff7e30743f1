/** The interfaces between a webhook's sender, its receiver, and the node. See protocols/webhooks.md. */
import * as v from 'valibot'
import { parseCursor } from '../../base/codec/events/cursor.ts'
import { WEBHOOK_STOPS } from '../../base/model/webhook.ts'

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

const CURSOR = v.pipe(
  v.string(),
  v.check((text) => parseCursor(text) !== null)
)

/** A final response whose reply has yet to run. It holds no more than that reply will put into the ledgers. */
const OWED_REPLY = v.object({
  /** The cursor after its event. */
  cursor: CURSOR,
  status: v.pipe(v.number(), v.integer()),
  base64: v.string(),
  omitted: v.optional(v.picklist(['too_large', 'secret'])),
  error: v.optional(v.string()),
  effect: v.optional(v.literal('unknown'))
})
export type OwedReply = v.InferOutput<typeof OWED_REPLY>

/** An attempt has failed. The message is shown to the operator, and must hold no secret. */
export class DeliveryError extends Error {
  readonly code: string
  readonly retryAfterMs: number

  constructor(code: string, message: string, retryAfterMs = 0) {
    super(message)
    this.code = code
    this.retryAfterMs = retryAfterMs
  }
}

/** What a node remembers of a webhook across restarts. */
export const PROGRESS = v.object({
  /** Every matching event up to this cursor is delivered, or was skipped by the operator. */
  cursor: CURSOR,
  /** Set until a new webhook's first ledger is found: the time of its `add`. The cursor may lie before that. */
  sinceMs: v.optional(v.number()),
  /** The `addedMs` of the webhook for which this was stored. */
  addedMs: v.optional(v.number()),
  /** Why nothing is sent until the operator resumes. */
  stop: v.optional(v.picklist(WEBHOOK_STOPS)),
  /** Since when the webhook has lagged without a break. */
  lagsSinceMs: v.optional(v.number()),
  /** When the operator last chose the cursor. Between two nodes, the later choice wins, even if it goes back. */
  movedMs: v.optional(v.number()),
  /**
   * From this time on, only addressed events make API calls. Release 0.12 also called for other events, and drops this
   * key. A call that it has left waiting may have been begun, so that must be made, and not be reported as never made.
   */
  addressedSinceMs: v.optional(v.number()),
  publicCalls: v.optional(
    v.array(v.object({ topic: v.pipe(v.string(), v.regex(/^[!-~]{1,1000}$/)), atMs: v.number() }))
  ),
  /** When a call was given up, if the service has given no final response since. It may be down as a whole. */
  givenUpMs: v.optional(v.number()),
  /** Kept when the sender halts, so that the call is not made again. */
  owed: v.optional(OWED_REPLY)
})
export type Progress = v.InferOutput<typeof PROGRESS>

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
