/**
 * Parses and verifies the signature with which an HTTP caller authenticates as a user. It comes in the headers
 * `HP-User` and `HP-Signature`, or in the query of a signed link. See protocols/http.md.
 */
import { REQUEST_BATCH } from '../../../base/codec/request-batch.ts'
import { verifySignature } from '../../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import { badRequest, HttpError } from '../errors.ts'
import type { Exchange } from '../exchange.ts'
import type { ApiNode } from './types.ts'

/** No UTF-8 text has the byte FF, so a signed login challenge is never a signed read. */
const READ_PREFIX = Buffer.from('hp-p2p/read/1\xff', 'latin1')
/** A signed read, which its user may have passed on as a link, is never a signed subscription either. */
const SUBSCRIBE_PREFIX = Buffer.from('hp-p2p/subscribe/1\xff', 'latin1')

export interface Credentials {
  user: PublicKey
  signature: Uint8Array
}

type Headers = (name: string) => string | undefined
type Clocks = Pick<ApiNode, 'now' | 'ownNow'>

/** Returns null for a caller who claims no user. @throws HttpError */
export function parseCredentials(header: Headers): Credentials | null {
  const user = header('hp-user')
  const signature = header('hp-signature')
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

/**
 * Returns the time by which to judge a read's expiry. If the validators' clocks and this machine's disagree, either may
 * be the true one. No ledger judges a read, so it may be signed by either.
 */
export function chooseTime(node: Clocks, expiry: string | undefined, lifeMs: number = REQUEST_BATCH.lifeMs): number {
  const nowMs = node.now()
  return [nowMs, node.ownNow?.() ?? nowMs].find((ms) => isLive(Number(expiry), ms, lifeMs)) ?? nowMs
}

const isLive = (expiryMs: number, nowMs: number, lifeMs: number): boolean =>
  expiryMs >= nowMs && expiryMs <= nowMs + lifeMs

/** Whoever sees a signed read can repeat it, so it must expire soon. @throws HttpError */
export function parseReadExpiry(
  text: string | undefined,
  nowMs: number,
  lifeMs: number = REQUEST_BATCH.lifeMs
): number {
  const expiryMs = /^\d{1,15}$/.test(text ?? '') ? Number(text) : Number.NaN
  if (isLive(expiryMs, nowMs, lifeMs)) return expiryMs
  const span = `from this node's time, ${nowMs}, to ${lifeMs / 1000} s later`
  throw new HttpError(400, 'bad_expiry', `HP-Expiry must be a time in ms ${span}: sign the request again`)
}

/**
 * A link may be followed long after it was made. The client allows a lifetime of a day, and the extra hour covers clock
 * skew.
 */
const LINK_LIFE_MS = 25 * 3_600_000

export const isLink = ({ parameters }: Pick<Exchange, 'parameters'>): boolean =>
  ['user', 'signature', 'expiry'].some((name) => parameters.has(name))

/** Returns the user who has signed a read, in its headers or else in its query. @throws HttpError */
export function provenReader(
  exchange: Pick<Exchange, 'header' | 'parameters'>,
  node: Clocks & Pick<ApiNode, 'networkId'>,
  message: Uint8Array
): PublicKey | undefined {
  const isInQuery = isLink(exchange)
  const inQuery: Headers = (name) => exchange.parameters.get(name.replace('hp-', ''))?.toString() ?? ''
  const credentials = parseCredentials(isInQuery ? inQuery : (name) => exchange.header(name))
  if (credentials === null) return undefined
  const expiryText = isInQuery ? inQuery('expiry') : exchange.header('hp-expiry')
  const lifeMs = isInQuery ? LINK_LIFE_MS : undefined
  const nowMs = chooseTime(node, expiryText, lifeMs)
  if (isInQuery && Number.parseInt(expiryText ?? '', 10) < nowMs)
    throw new HttpError(400, 'bad_expiry', 'this link has expired: get a new one, for example by reloading its page')
  const expiryMs = parseReadExpiry(expiryText, nowMs, lifeMs)
  const signed = encodeSignedRead(node.networkId, expiryMs, message)
  checkSignature(credentials, signed, 'this read, as protocols/http.md encodes it')
  return credentials.user
}

/**
 * Returns the user who has signed a subscription to events, in its headers, and the time until that signature expires.
 * Whoever has seen the headers can send them again. So they cover the cursor, which keeps older events out of reach, and
 * the caller must end the stream after `lifeMs`, which does the same for later ones.
 *
 * @throws HttpError
 */
export function provenSubscriber(
  exchange: Pick<Exchange, 'header' | 'parameters'>,
  node: Clocks & Pick<ApiNode, 'networkId'>
): { user: PublicKey; lifeMs: number } | undefined {
  const credentials = parseCredentials((name) => exchange.header(name))
  if (credentials === null) return undefined
  const expiryText = exchange.header('hp-expiry')
  const nowMs = chooseTime(node, expiryText)
  const expiryMs = parseReadExpiry(expiryText, nowMs)
  const topics = exchange.parameters.get('topics') ?? '*'
  const cursor = exchange.header('last-event-id') || (exchange.parameters.get('cursor') ?? '')
  const read = exchange.parameters.get('read')
  const message = Buffer.concat([Buffer.from(`${topics}\n${cursor}`), ...(read ? [Buffer.from('\n'), read] : [])])
  const signed = encodeSigned(SUBSCRIBE_PREFIX, node.networkId, expiryMs, message)
  checkSignature(credentials, signed, 'this subscription, as protocols/events.md encodes it')
  return { user: credentials.user, lifeMs: expiryMs - nowMs }
}

/** The bytes that a user signs for a read. */
export function encodeSignedRead(networkId: Hash, expiryMs: number, message: Uint8Array): Buffer {
  return encodeSigned(READ_PREFIX, networkId, expiryMs, message)
}

function encodeSigned(prefix: Buffer, networkId: Hash, expiryMs: number, message: Uint8Array): Buffer {
  const expiry = Buffer.alloc(8)
  expiry.writeBigUInt64BE(BigInt(expiryMs))
  return Buffer.concat([prefix, Buffer.from(networkId, 'hex'), expiry, message])
}
