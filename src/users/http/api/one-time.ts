/**
 * Turns an unsigned HTTP request into a signed batch, so that it can be retried safely at any node.
 *
 * The signer is a one-time user whose key is derived from the request's Idempotency-Key. The batch's expiry comes from
 * that key too, unless it is a UUID. Every node thus signs for the same user, and ledgers execute at most one
 * idempotent batch of that user and expiry. The nonce is a hash of the request's fingerprint, which reveals a key that
 * is reused for another request. See protocols/http.md, "Unsigned requests".
 */
import { hash, randomUUID } from 'node:crypto'
import { encodeRequestBatch, REQUEST_BATCH } from '../../../base/codec/request-batch.ts'
import { Signer } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import type { Submission } from '../../requests/types.ts'
import { badRequest } from '../errors.ts'

/** This leaves room for clocks that differ, within the longest life of a batch. */
const ONE_TIME_LIFE_MS = 120_000
const KEY = /^(\d{10})-[\w-]{16,100}(\.line)?$/
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}(\.line)?$/i

export type SignedBatch = Pick<Submission, 'user' | 'content' | 'signature' | 'isOneTime'>

/** A parsed Idempotency-Key. With the message, it determines the batch, so every node makes the same one. */
export interface RetryKey {
  text: string
  /** Null for a UUID, whose expiry follows from the ledgers. */
  expiryMs: number | null
  /** The first attempt gave the contract a plain line, so each repetition must. */
  isLine: boolean
}

export type DatedKey = RetryKey & { expiryMs: number }

/** @throws HttpError */
export function parseRetryKey(header: string): RetryKey {
  const text = header.replace(/^"(.*)"$/, '$1')
  if (UUID.test(text)) return { text: text.toLowerCase(), expiryMs: null, isLine: /\.line$/i.test(text) }
  const [, seconds, line] = KEY.exec(text) ?? []
  if (seconds === undefined)
    throw badRequest(
      'Idempotency-Key must be a UUID, or the time in seconds, a dash, and 16 to 100 random letters, digits or dashes: use "$(date +%s)-$(openssl rand -hex 16)"'
    )
  return { text, expiryMs: Number(seconds) * 1000 + ONE_TIME_LIFE_MS, isLine: line !== undefined }
}

export function createRetryKey(nowMs: number, isLine: boolean): RetryKey {
  const seconds = String(Math.floor(nowMs / 1000)).padStart(10, '0')
  // Node.js draws the random bytes for many UUIDs at once, which is much cheaper than a draw for each request.
  return parseRetryKey(`${seconds}-${randomUUID().replaceAll('-', '')}${isLine ? '.line' : ''}`)
}

export interface OneTimeRequest {
  message: Uint8Array
  isRaw: boolean
  /** The request fingerprint: what a retry must share with the first attempt. It defaults to the message. */
  fingerprint?: Uint8Array | undefined
}

const sha256 = (text: string, bytes?: Uint8Array): Buffer =>
  Buffer.from(hash('sha256', bytes === undefined ? text : Buffer.concat([Buffer.from(text), bytes])), 'hex')

const idempotentNameOf = (key: RetryKey): string => key.text.replace(/\.line$/, '')

export const idempotentSignerOf = (key: RetryKey): Signer =>
  new Signer(sha256(`hp-p2p/one-time/2 ${idempotentNameOf(key)}`))

/**
 * Signs an idempotent batch. Its user depends on the key alone, so ledgers execute only one batch per key, whatever its
 * content.
 *
 * @param signer spares a caller who has derived it a second derivation
 */
export function signIdempotent(
  networkId: Hash,
  key: DatedKey,
  request: OneTimeRequest,
  signer = idempotentSignerOf(key)
): SignedBatch {
  const { message, isRaw, fingerprint = message } = request
  const nonce = sha256(`hp-p2p/one-time-nonce/1 ${idempotentNameOf(key)} ${Number(isRaw)}`, fingerprint).subarray(
    0,
    REQUEST_BATCH.nonceBytes
  )
  const { expiryMs } = key
  const content = encodeRequestBatch({ networkId, expiryMs, nonce, isRaw, isIdempotent: true, messages: [message] })
  return { user: signer.publicKey, content, signature: signer.sign(content), isOneTime: true }
}
