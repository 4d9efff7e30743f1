import * as keys from '../../../src/base/crypto/keys.ts'
import { quickHash } from './quick-hash.ts'

/**
 * Signatures that cost next to nothing: a hash over key and content. Anybody could make one for any key, so they stand for
 * signatures only where nobody tries to forge one.
 */
function quickSignature(key: string, data: Uint8Array): Uint8Array {
  const half = quickHash(Buffer.concat([Buffer.from(key), data]))
  return Buffer.concat([half, half])
}

let isReal = false

/** Chooses between ed25519 and its cheap substitute for the run that begins. */
export function useRealSignatures(real: boolean): void {
  isReal = real
}

/** Deriving a key takes as long as many events, so all runs share their keys and signers. */
const keyPairs = new Map<number, keys.KeyPair>()
const signers = new WeakMap<keys.KeyPair, keys.Signer>()

export function keyPairOf(seed: number): keys.KeyPair {
  const pair = keyPairs.get(seed) ?? keys.createKeyPair(Buffer.alloc(32, seed < 256 ? seed : `${seed} `))
  keyPairs.set(seed, pair)
  return pair
}

class EitherSigner {
  readonly publicKey: string
  readonly #real: keys.Signer | null

  constructor(key: keys.KeyPair | Uint8Array) {
    const pair = 'secretKey' in key ? key : keys.createKeyPair(key)
    this.publicKey = pair.publicKey
    this.#real = isReal ? (signers.get(pair) ?? new keys.Signer(pair)) : null
    if (this.#real !== null) signers.set(pair, this.#real)
  }

  derive(domain: string, data: Uint8Array): Uint8Array {
    return this.#real?.derive(domain, data) ?? quickSignature(this.publicKey, data).subarray(0, 32)
  }

  sign(data: Uint8Array): Uint8Array {
    return this.#real?.sign(data) ?? quickSignature(this.publicKey, data)
  }
}

export const SimSigner = EitherSigner as unknown as typeof keys.Signer

const VERIFIED_MAX = 20_000
const verified = new Map<string, boolean>()

/** A real signature is verified once for all nodes. */
function verifySignature(key: string, data: Uint8Array, signature: Uint8Array): boolean {
  if (!isReal) return Buffer.compare(quickSignature(key, data), signature) === 0
  const id = `${key} ${Buffer.from(signature).toString('hex')} ${quickHash(data).toString('hex')}`
  const known = verified.get(id)
  if (known !== undefined) return known
  const isValid = keys.verifySignature(key, data, signature)
  if (verified.size >= VERIFIED_MAX) verified.clear()
  verified.set(id, isValid)
  return isValid
}

/** In place of the module crypto/keys. */
export const SIM_KEYS = { ...keys, Signer: SimSigner, verifySignature }
