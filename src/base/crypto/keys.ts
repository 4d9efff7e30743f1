/**
 * Ed25519 key pairs, signing and verification, by libsodium where it is available and by node:crypto otherwise. Both
 * must accept exactly the same signatures, or nodes would disagree on which votes count.
 */

import { createHmac, createPrivateKey, createPublicKey, type KeyObject, randomBytes, sign, verify } from 'node:crypto'
import type { PublicKey } from '../model/index.ts'
import { BoundedMap } from '../util/collections/index.ts'
import { toHex } from './hex.ts'
import { loadSodium } from './sodium.ts'
import { isPublicKey, isSmallOrder } from './weak-keys.ts'

/** DER prefixes of an ed25519 key (RFC 8410); the raw 32 bytes follow. */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex')
const SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex')

const SEED_BYTES = 32
export const SIGNATURE_BYTES = 64
export const PUBLIC_KEY_BYTES = 32

export interface KeyPair {
  /** 64 hex digits. */
  publicKey: PublicKey
  /** libsodium's form: 32 bytes seed, then 32 bytes public key. */
  secretKey: Uint8Array
}

/** A key pair from a fresh random seed, or from the 32-byte `seed`. */
export function createKeyPair(seed: Uint8Array = randomBytes(SEED_BYTES), sodium = loadSodium()): KeyPair {
  if (seed.length !== SEED_BYTES) throw new RangeError(`a seed has ${SEED_BYTES} bytes, not ${seed.length}`)
  const secretKey = Buffer.concat([seed], SEED_BYTES + PUBLIC_KEY_BYTES)
  // node:crypto takes ten times as long, because it must parse the seed as DER.
  if (sodium === null) secretKey.write(parseSeed(seed).export({ format: 'jwk' }).x as string, SEED_BYTES, 'base64url')
  else sodium.crypto_sign_seed_keypair(Buffer.allocUnsafe(PUBLIC_KEY_BYTES), secretKey, seed)
  return { publicKey: secretKey.toString('hex', SEED_BYTES), secretKey }
}

function parseSeed(seed: Uint8Array): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, seed]), format: 'der', type: 'pkcs8' })
}

/** True when the 64-byte libsodium secret key belongs to the public key: both halves are checked. */
export function isKeyPair(publicKey: PublicKey, secretKey: Uint8Array): boolean {
  if (secretKey.length !== 64) return false
  const derived = createKeyPair(secretKey.subarray(0, 32))
  return derived.publicKey === publicKey && Buffer.from(secretKey.subarray(32)).toString('hex') === publicKey
}

/** Signs with one key. */
export class Signer {
  readonly publicKey: PublicKey
  readonly #secretKey: Uint8Array
  #parsed: KeyObject | undefined

  /** @param key a key pair, or its seed */
  constructor(key: KeyPair | Uint8Array) {
    const isPair = 'secretKey' in key
    // A pair's public half is derived again, because signatures with a wrong half would reveal the secret.
    const derived = createKeyPair(isPair ? key.secretKey.subarray(0, SEED_BYTES) : key)
    this.publicKey = isPair ? key.publicKey : derived.publicKey
    this.#secretKey = derived.secretKey
  }

  /** Returns 32 bytes that only the holder of this key can compute, and that reveal nothing of the key. */
  derive(domain: string, data: Uint8Array): Uint8Array {
    // The client library has this class too, and users' bundlers cannot take the machine code of BLAKE3.
    return createHmac('sha256', this.#secretKey.subarray(0, SEED_BYTES)).update(`${domain}\0`).update(data).digest()
  }

  /** ed25519 signature of the exact bytes, 64 bytes. */
  sign(data: Uint8Array): Uint8Array {
    const sodium = loadSodium()
    if (sodium === null) {
      this.#parsed ??= parseSeed(this.#secretKey.subarray(0, SEED_BYTES))
      return sign(null, data, this.#parsed)
    }
    const signature = Buffer.allocUnsafe(SIGNATURE_BYTES)
    sodium.crypto_sign_detached(signature, data, this.#secretKey)
    return signature
  }
}

/** The bound suffices for every validator and for the users of one node. */
const parsedKeys = new BoundedMap<PublicKey, KeyObject>(4096)

function parsePublicKey(key: PublicKey): KeyObject {
  const known = parsedKeys.get(key)
  if (known !== undefined) return known
  const raw = Buffer.from(key, 'hex')
  const parsed = createPublicKey({ key: Buffer.concat([SPKI_PREFIX, raw]), format: 'der', type: 'spki' })
  parsedKeys.set(key, parsed)
  return parsed
}

/** `verifySignature`, or a quicker function with the same verdicts. */
export type Verify = (key: PublicKey, data: Uint8Array, signature: Uint8Array) => boolean

/**
 * True when `signature` is the key's over exactly `data`; false for a malformed key or signature, never an error.
 * Signatures on which libraries disagree are refused, so that all nodes reach the same result.
 */
export function verifySignature(
  key: PublicKey,
  data: Uint8Array,
  signature: Uint8Array,
  sodium = loadSodium()
): boolean {
  if (signature.length !== SIGNATURE_BYTES || !isPublicKey(key)) return false
  // The owner of any key can choose a first half of small order.
  if (isSmallOrder(toHex(signature.subarray(0, SIGNATURE_BYTES / 2)))) return false
  try {
    if (sodium === null) return verify(null, data, parsePublicKey(key), signature)
    return sodium.crypto_sign_verify_detached(signature, data, Buffer.from(key, 'hex'))
  } catch {
    return false
  }
}
