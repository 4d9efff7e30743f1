/** The headers with which a caller proves a user, as protocols/http.md describes. */
import { REQUEST_BATCH } from '../../../codec/request-batch.js'
import { verifySignature } from '../../../crypto/index.js'
import type { Hash, PublicKey } from '../../../model/index.js'
import { badRequest, HttpError } from '../errors.js'

/** No UTF-8 text has the byte FF, so a signed login challenge is never a signed read. */
const READ_PREFIX = Buffer.from('hp-p2p/read/1\xff', 'latin1')

export interface Credentials {
  user: PublicKey
  signature: Uint8Array
}

type Headers = (name: string) => string | undefined

/** Returns null for a caller who claims no user. @throws HttpError */
export function parseCredentials(header: Headers): Credentials | null {
  const [user, signature] = [header('hp-user'), header('hp-signature')]
  if (user === undefined && signature === undefined) return null
  if (user === undefined || !/^[0-9a-f]{64}$/i.test(user))
    throw badRequest('HP-User must be a public key of 64 hex digits: send it with HP-Signature, or neither')
  if (signature === undefined || !/^[0-9a-f]{128}$/i.test(signature))
    throw badRequest('HP-Signature must be a signature of 128 hex digits: send it with HP-User, or neither')
  return { user: user.toLowerCase(), signature: Buffer.from(signature, 'hex') }
}

/** @throws HttpError */
export function checkSignature({ user, signature }: Credentials, bytes: Uint8Array, what: string): void {
  if (verifySignature(user, bytes, signature)) return
  const reason = `HP-Signature is not the signature of HP-User over ${what}: sign exactly those bytes`
  throw new HttpError(401, 'bad_signature', reason, { headers: { 'WWW-Authenticate': 'HP-Signature' } })
}

/** Whoever sees a signed read can repeat it, so it must expire soon. @throws HttpError */
export function parseReadExpiry(text: string | undefined, nowMs: number): number {
  const expiryMs = /^\d{1,15}$/.test(text ?? '') ? Number(text) : Number.NaN
  if (expiryMs >= nowMs && expiryMs <= nowMs + REQUEST_BATCH.lifeMs) return expiryMs
  const span = `from this node's time, ${nowMs}, to ${REQUEST_BATCH.lifeMs / 1000} s later`
  throw new HttpError(400, 'bad_expiry', `HP-Expiry must be a time in ms ${span}: sign the read again`)
}

/** The bytes that a user signs for a read. */
export function encodeSignedRead(networkId: Hash, expiryMs: number, message: Uint8Array): Buffer {
  const expiry = Buffer.alloc(8)
  expiry.writeBigUInt64BE(BigInt(expiryMs))
  return Buffer.concat([READ_PREFIX, Buffer.from(networkId, 'hex'), expiry, message])
}
