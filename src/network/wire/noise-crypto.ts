import { createHash, createHmac, randomBytes } from 'node:crypto'
import type { ICryptoInterface, KeyPair } from '@libp2p/noise'
import type { Sodium } from '../../base/crypto/sodium.ts'
import { flatten } from './chunks.ts'

const KEY_BYTES = 32
export const TAG_BYTES = 16

function hmac(key: Uint8Array, ...parts: Uint8Array[]): Buffer {
  return createHmac('sha256', key).update(Buffer.concat(parts)).digest()
}

/**
 * The `crypto` option of @libp2p/noise, computed by libsodium.
 * The default is slower: it parses every key as DER, and encrypts small messages in WebAssembly.
 */
export function createNoiseCrypto(sodium: Sodium): ICryptoInterface {
  const keyPairOf = (privateKey: Uint8Array): KeyPair => {
    const publicKey = Buffer.alloc(KEY_BYTES)
    sodium.crypto_scalarmult_base(publicKey, privateKey)
    return { publicKey, privateKey }
  }
  return {
    hashSHA256: (data) => createHash('sha256').update(flatten(data)).digest(),
    getHKDF(chainingKey, input) {
      const key = hmac(chainingKey, input)
      const first = hmac(key, Uint8Array.of(1))
      const second = hmac(key, first, Uint8Array.of(2))
      return [first, second, hmac(key, second, Uint8Array.of(3))]
    },
    generateX25519KeyPair: () => keyPairOf(randomBytes(KEY_BYTES)),
    generateX25519KeyPairFromSeed: keyPairOf,
    generateX25519SharedKey(privateKey, publicKey) {
      const shared = Buffer.alloc(KEY_BYTES)
      sodium.crypto_scalarmult(shared, flatten(privateKey), flatten(publicKey))
      return shared
    },
    chaCha20Poly1305Encrypt(plaintext, nonce, associated, key) {
      const sealed = Buffer.allocUnsafe(plaintext.byteLength + TAG_BYTES)
      sodium.crypto_aead_chacha20poly1305_ietf_encrypt(sealed, flatten(plaintext), associated, null, nonce, key)
      return sealed
    },
    chaCha20Poly1305Decrypt(sealed, nonce, associated, key, plaintext = Buffer.alloc(sealed.byteLength - TAG_BYTES)) {
      sodium.crypto_aead_chacha20poly1305_ietf_decrypt(plaintext, null, flatten(sealed), associated, nonce, key)
      return plaintext
    }
  }
}
