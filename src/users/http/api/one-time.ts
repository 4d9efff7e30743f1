/** Turns an unsigned message into the batch of a user who exists only for it. */
import { createHash, randomBytes } from 'node:crypto'
import { encodeRequestBatch, REQUEST_BATCH } from '../../../codec/request-batch.js'
import { createKeyPair, Signer } from '../../../crypto/index.js'
import type { Hash } from '../../../model/index.js'
import type { Submission } from '../../requests/types.js'
import { badRequest } from '../errors.js'

/** This leaves room for clocks that differ, within the longest life of a batch. */
export const ONE_TIME_LIFE_MS = 120_000
const KEY = /^(\d{10})-[\w-]{16,100}(\.line)?$/

export type SignedBatch = Pick<Submission, 'user' | 'content' | 'signature' | 'isOneTime'>

/** All that a one-time batch needs beside its message. Every node therefore makes the same batch of the same request. */
export interface RetryKey {
  text: string
  expiryMs: number
  /** The first attempt gave the contract a plain line, so each repetition must. */
  isLine: boolean
}

/** @throws HttpError */
export function parseRetryKey(header: string): RetryKey {
  const text = header.replace(/^"(.*)"$/, '$1')
  const [, seconds, line] = KEY.exec(text) ?? []
  if (seconds === undefined)
    throw badRequest(
      'Idempotency-Key must be the time in seconds, a dash, and 16 to 100 random letters, digits or dashes: use "$(date +%s)-$(openssl rand -hex 16)"'
    )
  return { text, expiryMs: Number(seconds) * 1000 + ONE_TIME_LIFE_MS, isLine: line !== undefined }
}

export function createRetryKey(nowMs: number, isLine: boolean): RetryKey {
  const seconds = String(Math.floor(nowMs / 1000)).padStart(10, '0')
  return parseRetryKey(`${seconds}-${randomBytes(16).toString('hex')}${isLine ? '.line' : ''}`)
}

export function signOnce(networkId: Hash, key: RetryKey, message: Uint8Array, isRaw: boolean): SignedBatch {
  const nonce = new Uint8Array(REQUEST_BATCH.nonceBytes)
  const content = encodeRequestBatch({ networkId, expiryMs: key.expiryMs, nonce, isRaw, messages: [message] })
  const seed = createHash('sha256').update(`hp-p2p/one-time/1 ${key.text} `).update(content).digest()
  const signer = new Signer(createKeyPair(seed))
  return { user: signer.publicKey, content, signature: signer.sign(content), isOneTime: true }
}
