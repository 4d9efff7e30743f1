import { createRequire } from 'node:module'
import { orElse } from '../util/thrown.ts'

/** The calls of libsodium that the node uses. */
export interface Sodium {
  crypto_sign_seed_keypair(publicKey: Uint8Array, secretKey: Uint8Array, seed: Uint8Array): void
  crypto_sign_detached(signature: Uint8Array, message: Uint8Array, secretKey: Uint8Array): void
  crypto_sign_verify_detached(signature: Uint8Array, message: Uint8Array, publicKey: Uint8Array): boolean
  crypto_scalarmult_base(publicKey: Uint8Array, secretKey: Uint8Array): void
  /** Throws for a public key of small order. */
  crypto_scalarmult(shared: Uint8Array, secretKey: Uint8Array, publicKey: Uint8Array): void
  crypto_aead_chacha20poly1305_ietf_encrypt(
    sealed: Uint8Array,
    plaintext: Uint8Array,
    associated: Uint8Array,
    unused: null,
    nonce: Uint8Array,
    key: Uint8Array
  ): number
  /** Throws if the tag is wrong. */
  crypto_aead_chacha20poly1305_ietf_decrypt(
    plaintext: Uint8Array,
    unused: null,
    sealed: Uint8Array,
    associated: Uint8Array,
    nonce: Uint8Array,
    key: Uint8Array
  ): number
}

let loaded: Sodium | null | undefined

/**
 * Loads libsodium at its first use, so that commands without signatures start sooner.
 *
 * @returns null on a platform without a build of it. Callers use node:crypto there, which takes twice as long.
 */
export function loadSodium(): Sodium | null {
  if (loaded === undefined) loaded = orElse(() => createRequire(import.meta.url)('sodium-native') as Sodium, null)
  return loaded
}
