/** What a node tells its operator about a webhook. Nothing in it is a secret: it has no path or header. */
import type { PublicKey } from './index.ts'

/** The ledger store's value that says how far each webhook has come. Backups carry it. */
export const WEBHOOKS_META = 'webhooks'
/** When the node first started after its last restore. `restore` stores 0. */
export const RESTORED_MS_META = 'restored-ms'

/** A webhook lags, and its operator is warned, once an event has waited for this long. */
export const WEBHOOK_LAG_MS = 60_000

/** The first three are the gaps of a subscription. With `gone`, the receiver has asked for no more events. */
export const WEBHOOK_STOPS = ['pruned', 'missing', 'forked', 'gone'] as const

export interface WebhookStart {
  /** The node's last ledger when the webhook was added. Delivery begins no earlier than with the next. */
  afterSeq: number
  /** Ledgers from before this time are not delivered. Absent before release 0.11, and in an export whose `afterSeq` is exact. */
  addedMs?: number | undefined
}

export interface WebhookFault {
  /** One of a few short words, such as `timeout`, `status_500` or `ECONNREFUSED`, and so fit for a metric's label. */
  code: string
  reason: string
  atMs: number
}

/** One attempt to deliver an event. It may quote the receiver, so it stays out of logs, metrics and `status`. */
export interface WebhookAttempt {
  atMs: number
  durationMs: number
  event: string
  /** After `failed`, another attempt follows. After `rejected`, the next event does. `unsent`: its reply has already run. */
  outcome: 'delivered' | 'failed' | 'rejected' | 'unsent'
  /** Null without a response. */
  status: number | null
  reason?: string
  /** The start of the body of an error. */
  excerpt?: string
}

/** A topic whose last API call was not addressed to the integration. */
export interface PublicCall {
  topic: string
  atMs: number
}

export interface SkippedEvent {
  skipped: string
  /** The webhook has `--reply`, so the contract may be waiting for one. */
  expectsReply?: true
  /** The contract gets a reply, which says that the call's effect is unknown. */
  sendsReply?: true
}

/** What a node knows of the other node of a shared integration. */
export interface SharingStatus {
  name: string
  partner: PublicKey
  /**
   * - `differs`: it has another token or other settings.
   * - `absent`: it does not share the integration with this node.
   * - `unknown`, and later `lost`: it does not answer.
   */
  state: 'ok' | 'differs' | 'absent' | 'unknown' | 'lost'
}

export interface WebhookStatus {
  /** The integration's name. */
  name: string
  /** The URL without its path and query. */
  origin: string
  /** `failing`: the last attempt has failed, and another follows. `stopped`: no event is sent. */
  state: 'ok' | 'failing' | 'stopped'
  /** All events of the ledgers up to this one are delivered or skipped. */
  seq: number
  /** The age of the oldest event that waits, or else of the oldest ledger that is not searched for events, or 0. */
  lagMs: number
  /** Why more events may wait than the node knows of: it has yet to search some ledgers, or may lack some. */
  incomplete?: 'searching' | 'cut_off'
  /** The id of the event that is being delivered. */
  event: string | null
  /** The counts since the node's start. `refused` counts the replies that the contract has refused. */
  delivered: number
  failed: number
  refused: number
  /** With `--api`: how many of the delivered events have ended with a final error. */
  rejected?: number
  /** How many of the latest calls in a row have ended with 404 or 405, if enough to suggest a wrong URL or method. */
  notFound?: number
  /** The latest of the last week, if any. */
  publicCalls?: PublicCall[]
  /** The other node of a shared integration delivers. */
  isStandby?: true
  /** The last fault since the node's start, which may be over. */
  lastError: WebhookFault | null
  /** After a gap or a fork: the first ledger with which delivery can go on. */
  resumeFrom: number | null
  /** While the webhook lags, its ledgers are kept beyond `history` until this time. 0 if they are no longer. */
  keptUntilMs: number | null
}
