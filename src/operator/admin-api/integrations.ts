/** The JSON types of the admin API's routes for integrations. */
import type { PublicKey } from '../../base/model/index.js'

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
  }
}

/** The only answer that has an integration's secrets. */
export interface IssuedIntegration extends IntegrationRow {
  token: string
  /** Signs the webhook's deliveries. */
  secret?: string
  /** The names of the headers that a renewal has dropped, if any. */
  droppedHeaders?: string[]
}

export interface IntegrationRequest {
  name: string
  /** For a renewal, only what is to change. Stored headers of other names stay, unless `dropHeaders` is true. */
  webhook?: { [Setting in 'url' | 'topics' | 'method' | 'headers' | 'dropHeaders' | 'reply']?: unknown } | undefined
}

/** Each operation throws `AdminError` 'refused' with the reason. */
export interface IntegrationOperations {
  list(): IntegrationRow[]
  add(request: IntegrationRequest): Promise<IssuedIntegration>
  renew(request: IntegrationRequest): Promise<IssuedIntegration>
  remove(request: { name: string }): Promise<IntegrationRow>
}
