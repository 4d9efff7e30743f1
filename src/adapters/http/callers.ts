/**
 * Tells the server who calls, as a reverse proxy does, so that it can limit or block one caller without all others.
 *
 * A ledger must not hold the caller's address. The node that takes the request puts a pseudonym, or stand-in, into the
 * message instead (src/users/http/service/adapters/stand-ins.ts). But users can also write whole messages, and would then choose a
 * new address for each guess of a password. So a stand-in counts only with the signature of a validator. No user gets
 * to see one.
 */
import { createPublicKey, verify } from 'node:crypto'
import { headerOf } from './headers.ts'
import type { Header } from './message.ts'

/** The value is the stand-in, the validator's public key in hex, and its signature in base64url. */
export const CALLER = 'hp-caller'
/** All callers for whom no validator vouches share this address. Servers would trust the loopback's too much. */
const UNKNOWN = '240.0.0.0'
/**
 * Many servers grant the loopback more, so they see the adapter at this address. It belongs to nobody (RFC 7526), and unlike
 * the ranges for documentation or 240/4, Python does not call it private.
 */
export const REMOTE_PEER = '192.88.99.1'
/** The same address as NAT64 writes it (RFC 6052), for a server that takes only IPv6. */
export const REMOTE_PEER_IPV6 = '64:ff9b::c058:6301'
const FORM = /^(24[0-7](?:\.\d{1,3}){3}) ([0-9a-f]{64}) ([\w-]{86})$/
const REMEMBERED_MAX = 1024

export const encodeSignedStandIn = (address: string): Buffer => Buffer.from(`hp-p2p/stand-in/1\0${address}`)

/** The values whose signatures are valid. */
const verified = new Set<string>()

function findAddress(value: string, validators: readonly string[]): string {
  const [, address, key = '', signature = ''] = FORM.exec(value) ?? []
  if (address === undefined || !validators.includes(key)) return UNKNOWN
  if (verified.has(value)) return address
  const x = Buffer.from(key, 'hex').toString('base64url')
  const publicKey = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } })
  if (!verify(null, encodeSignedStandIn(address), publicKey, Buffer.from(signature, 'base64url'))) return UNKNOWN
  if (verified.size >= REMEMBERED_MAX) verified.clear()
  verified.add(value)
  return address
}

/** Returns the headers that name the caller to the server. */
export function callerHeaders(given: Header[], validators: readonly string[]): Header[] {
  const address = findAddress(headerOf(given, CALLER) ?? '', validators)
  return [
    ['x-forwarded-for', address],
    ['x-real-ip', address]
  ]
}
