/** The JSON types of the admin API's routes for integrations. */
import type { PublicKey } from '../../base/model/index.ts'
import type { SharingStatus, WebhookAttempt, WebhookStatus } from '../../base/model/webhook.ts'

/** An integration without its secrets. */
export interface IntegrationRow {
  name: string
  publicKey: PublicKey
  addedMs: number
  webhook?: {
    /** The URL's scheme, host and port. Its path and query may be secrets. */
    origin: string
    topics: string[]
    method: string
    /** Only the names. */
    headers: string[]
    reply: boolean
    api?: true
    maxAttempts?: number
    /** Until when the previous secret signs too. */
    overlapsUntilMs?: number
  }
  /** The two nodes that share it. */
  nodes?: readonly PublicKey[]
  /** A restore has switched it off until the operator confirms it. */
  isHeld?: true
  /** Only the list of a running node has these three. */
  sharing?: SharingStatus | undefined
  delivery?: WebhookStatus | undefined
  attempts?: WebhookAttempt[] | undefined
}

export interface EditedIntegration extends IntegrationRow {
  /** Signs the webhook's deliveries. It is present only if it is new. */
  secret?: string
  /** The path or the query of the webhook's URL has changed. */
  hasNewPath?: true
  /** A confirmation has revived the token and the webhook of a backup. */
  wasHeld?: true
  /** The names of the headers that the change has dropped, if any. */
  droppedHeaders?: string[]
  /** The waiting events that it has dropped, if any. `count` is null if unknown. None is before the ledger `from`. */
  droppedEvents?: { count: number | null; from: number | null }
}

export interface IssuedIntegration extends EditedIntegration {
  token: string
}

export interface RemovedIntegration extends IntegrationRow {
  /** The file that keeps its key. */
  keptIn: string
}

export interface IntegrationRequest {
  name: string
  /** For a renewal, only what is to change. Stored headers of other names stay, unless `dropHeaders` is true. */
  webhook?:
    | {
        [Setting in 'url' | 'topics' | 'method' | 'headers' | 'dropHeaders' | 'reply' | 'api' | 'maxAttempts']?: unknown
      }
    | undefined
  /** For how long the old secret signs beside a new one. */
  overlapMs?: number | undefined
  /** Without it, a change that would drop waiting events is refused. */
  dropWaiting?: boolean | undefined
}

export interface EditRequest extends Omit<IntegrationRequest, 'webhook'> {
  /** Null removes the webhook. */
  webhook?: IntegrationRequest['webhook'] | null
  newSecret?: boolean | undefined
  unshare?: boolean | undefined
  /** Ends the hold of a restore, and changes nothing else. */
  confirm?: boolean | undefined
}

export interface ShareRequest {
  name: string
  /** The other node. The default is the one that shares the integration already. */
  to?: PublicKey | undefined
}

export interface ImportRequest {
  /** An export, which holds the integration's secret key. */
  text: string
  dropWaiting?: boolean | undefined
}

/** Each operation throws `AdminError` 'refused' with the reason. */
export interface IntegrationOperations {
  list(): IntegrationRow[]
  add(request: IntegrationRequest): Promise<IssuedIntegration>
  renew(request: IntegrationRequest): Promise<IssuedIntegration>
  edit(request: EditRequest): Promise<EditedIntegration>
  export(request: ShareRequest): Promise<{ text: string }>
  import(request: ImportRequest): Promise<EditedIntegration>
  remove(request: { name: string }): Promise<RemovedIntegration>
}
