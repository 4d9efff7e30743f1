import type { Hash, PublicKey } from '../ids.ts'
import type { InputBase, InputRules } from './rules.ts'

/** A user's signature over a batch of requests, and what the batch says. */
export interface BatchSignature {
  signature: Uint8Array
  networkId: Hash
  /** The time of the last ledger that may take the batch, ms since the epoch. */
  expiryMs: number
  /** 32 hex digits. */
  nonce: string
  /** The number of its messages. */
  requests: number
  /** The deduplication key, which only an idempotent batch has. The chain includes at most one batch with each key. */
  claim?: Hash
}

/** A batch of signed requests. Its id is a hash of user and content. */
export interface BatchInput extends InputBase {
  kind: 'batch'
  batch: BatchSignature
}

export const BATCH_RULES: InputRules<BatchInput> = {
  hashTag: 2,
  hasSession: false,
  isBoundToSession: false,
  expiresSoon: false,
  signatureOf: ({ batch }) => batch.signature,
  // The id covers the content, and not the signature.
  hashedBytesOf: ({ batch }) => batch.signature,
  requestsIn: ({ batch }) => batch.requests,
  featureOf: ({ batch }) => (batch.claim === undefined ? 'requestBatches' : 'idempotentBatches')
}

/** A batch that a user has handed to this node. */
export interface BatchOffer {
  user: PublicKey
  /** The exact bytes that the user signed. They must not change afterwards. */
  content: Uint8Array
  signature: Uint8Array
  /** The client's network address. The node shares its room fairly among origins. */
  origin: string
  /**
   * The node signed the batch with a one-time key, for an unsigned HTTP request. Such keys cost the caller nothing, so
   * the batch counts against its address's share of a proposal.
   */
  isOneTime?: boolean
  /** This node has already made or verified the signature. */
  isVerified?: boolean
  /** Has the last word on a batch that is new and validly signed. Returns null to let it be queued. */
  admit?(): { code: 'busy' | 'too_many' | 'too_large' | 'bad_signature'; reason: string; retryAfterMs?: number } | null
}
