/**
 * Recognises the ed25519 public keys that must be refused: points of small order, for which anybody can forge a
 * signature, and non-canonical encodings, on which libraries disagree.
 */

import type { PublicKey } from '../model/index.ts'

/**
 * The points of order 1, 2, 4 and 8 in every encoding, without the sign bit: the canonical ones, then those of y = 0 and
 * y = 1 with the field's prime added.
 */
const SMALL_ORDER = [
  `01${'00'.repeat(31)}`,
  `ec${'ff'.repeat(30)}7f`,
  '00'.repeat(32),
  'c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a',
  '26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05',
  `ed${'ff'.repeat(30)}7f`,
  `ee${'ff'.repeat(30)}7f`
]
const SMALL_ORDER_SIGNED = new Set(SMALL_ORDER.flatMap((point) => [point, withSign(point)]))

/** y is not below the field's prime, 2^255 - 19: the point has another, canonical encoding. */
const NOT_CANONICAL = /^(?:e[d-f]|f[0-9a-f])(?:ff){30}[7f]f$/

const HEX_KEY = /^[0-9a-f]{64}$/

function withSign(point: string): string {
  const last = Number.parseInt(point.slice(62), 16) | 0x80
  return point.slice(0, 62) + last.toString(16)
}

/**
 * True if the point has small order. Anybody can sign for a key of small order. Versions of Node.js also disagree on
 * signatures that begin with a point of small order.
 */
export function isSmallOrder(point: string): boolean {
  return SMALL_ORDER_SIGNED.has(point)
}

/** Returns the reason why a key is unfit for a node or a user, or null. The reason completes the sentence "it ...". */
export function checkKey(key: PublicKey): string | null {
  if (isSmallOrder(key)) return 'is of small order, so that anybody could sign for it'
  return NOT_CANONICAL.test(key) ? 'is not in its canonical form' : null
}

/** True for a lower-case hex ed25519 key that may name a node or a user. */
export function isPublicKey(key: PublicKey): boolean {
  return HEX_KEY.test(key) && checkKey(key) === null
}
