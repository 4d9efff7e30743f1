/**
 * Converts between a node's ed25519 key and libp2p's identity types. The key that signs a validator's votes is also its
 * libp2p identity, so an encrypted connection proves which validator is at the other end.
 */

import { privateKeyFromRaw, publicKeyFromRaw } from '@libp2p/crypto/keys'
import type { PeerId, PrivateKey } from '@libp2p/interface'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import { isKeyPair, isPublicKey, type KeyPair } from '../../base/crypto/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { NetworkError } from '../errors.ts'
import { DEFAULT_LIMITS } from '../limits.ts'
import { fromHex } from '../wire/decode.ts'

/** A peer id caches its text, whose base58 encoding is slow. */
const peerIds = new BoundedMap<PublicKey, PeerId>(DEFAULT_LIMITS.maxKnownPeers)

/** The libp2p peer id of a node key. Throws NetworkError 'bad-key' for anything but 64 hex digits of an ed25519 key. */
export function toPeerId(publicKey: PublicKey): PeerId {
  if (!/^[0-9a-f]{64}$/.test(publicKey)) throw new NetworkError('bad-key', 'a public key is 64 lower-case hex digits')
  // The key is copied out of Buffer's pool, of which each cached id would otherwise hold 8 KiB.
  return peerIds.touch(publicKey, () => peerIdFromPublicKey(publicKeyFromRaw(fromHex(publicKey))))
}

/** The node key of a peer id; null when the peer's key is not ed25519, or one that anybody can claim to have. */
export function toPublicKey(peerId: PeerId): PublicKey | null {
  if (peerId.type !== 'Ed25519') return null
  const key = Buffer.from(peerId.publicKey.raw).toString('hex')
  return isPublicKey(key) ? key : null
}

/**
 * The libp2p identity of a key pair. Both halves are checked here, since libp2p accepts a public half that does not
 * match, and reads 32 bytes as a key of another kind.
 */
export function toPrivateKey(keyPair: KeyPair): PrivateKey {
  if (keyPair.secretKey.length !== 64) {
    throw new NetworkError('bad-key', 'the secret key must be 64 bytes: seed and public key')
  }
  if (!isKeyPair(keyPair.publicKey, keyPair.secretKey)) {
    throw new NetworkError('bad-key', 'the public key does not belong to the secret key')
  }
  const key = privateKeyFromRaw(keyPair.secretKey)
  if (key.type !== 'Ed25519' || Buffer.from(key.publicKey.raw).toString('hex') !== keyPair.publicKey) {
    throw new NetworkError('bad-key', 'libp2p does not read the key pair as the same ed25519 key')
  }
  return key
}
