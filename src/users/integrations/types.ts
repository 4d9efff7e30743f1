/** An integration is a user for whom this node acts: the node holds the user's key. See protocols/integrations.md. */
import type { PublicKey } from '../../base/model/index.ts'
import type { WebhookStart } from '../../base/model/webhook.ts'
import type { Signal } from '../../base/util/light-signal.ts'
import type { Outcome, Submission } from '../requests/types.ts'

export const WEBHOOK_METHODS = ['POST', 'PUT', 'PATCH', 'DELETE', 'GET'] as const
export const ATTEMPTS_MAX = 10_000

/** What the operator chooses of a webhook. The URL's path and query, and the headers' values, may be secrets. */
export interface WebhookSettings {
  /** By http or https, without a user or password. */
  url: string
  topics: string[]
  method: (typeof WEBHOOK_METHODS)[number]
  /** Further headers, by their names in lower case. */
  headers: Record<string, string>
  /** The response becomes a request of the integration's user. */
  reply: boolean
  /** Each event describes a call of the API below `url`. */
  api?: true
  /** With `api`: a call is given up after this many 5xx responses. */
  maxAttempts?: number
}

export interface Webhook extends WebhookSettings, WebhookStart {
  /** `whsec_` and the base64 of the signing key, as Standard Webhooks writes it. */
  secret: string
  /** The secret before the last renewal, which signs too until this time. */
  previous?: { secret: string; untilMs: number }
}

/** A record is never changed: the store replaces it. */
export interface Integration {
  readonly name: string
  readonly publicKey: PublicKey
  /** The seed of the user's key, 64 hex digits. */
  readonly seed: string
  /** SHA-256 of the token, in hex. The token itself is stored nowhere. */
  readonly tokenHash: string
  readonly addedMs: number
  /** Not read here. A node of 0.12 that shares the integration converts a Latin-1 `HP-Message` only with it. */
  readonly convertsLatin1?: boolean | undefined
  /** The times of the last change, and of the last new token. Each only ever rises. */
  readonly changedMs?: number | undefined
  readonly renewedMs?: number | undefined
  /** It comes from a backup, and may have been revoked since. Its token and its webhook wait for the operator. */
  readonly isHeld?: true | undefined
  /** The keys of the two nodes that share the integration. */
  readonly nodes?: readonly PublicKey[] | undefined
  readonly webhook?: Readonly<Webhook> | undefined
}

export interface IntegrationRequest {
  message: Uint8Array
  /** The contract gets the message without a frame. */
  isRaw: boolean
  /**
   * The idempotency key. `expiryMs` is the end of a dated key's life. With null, `text` may be any text, and the key is
   * remembered for an hour of ledgers. No ledger before `sinceMs` can have it.
   */
  key: { text: string; expiryMs: number | null; sinceMs?: number }
  /** What a repetition must share with the first attempt, or it is refused as `key_reused`. Default: the message. */
  fingerprint?: Uint8Array | undefined
  wantsReceipts?: boolean
  /** The caller's address. */
  origin: string
  /** Ends the wait, with the outcome `unknown`. */
  signal: Signal
}

/** The outcome, with the batch that the node signed last. */
export type IntegrationOutcome = Outcome & Pick<Submission, 'user' | 'content' | 'signature'>
