/**
 * The challenge with which a user logs in. The signed challenge is the user's proof. It travels in proposals, so that
 * other nodes can verify that the user really connected to the proposer, and can compute the same input ids.
 * See protocols/users.md, "The proof of a user".
 */
import { isPublicKey, SIGNATURE_BYTES, taggedHash, verifySignature } from '../crypto/index.ts'
import type { Hash, PublicKey, UserProof } from '../model/index.ts'

const CHALLENGE_DOMAIN = 'hp-p2p/user-challenge/1'

export const NONCE_BYTES = 16
const HEX_32_BYTES = /^[0-9a-f]{64}$/

/** Eight bytes, big-endian. */
function encodeUint64(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeBigUInt64BE(BigInt(value))
  return bytes
}

/**
 * The challenge that `nodeKey` sends to a user, 64 hex digits: it commits to the network and the node, so that the
 * user's signature over it proves to anyone that this user met this node.
 *
 * @param expiryMs when the challenge runs out, ms since the epoch
 * @param nonce 16 random bytes
 */
export function challengeOf(networkId: Hash, nodeKey: PublicKey, expiryMs: number, nonce: Uint8Array): string {
  return taggedHash(
    CHALLENGE_DOMAIN,
    Buffer.from(networkId, 'hex'),
    Buffer.from(nodeKey, 'hex'),
    encodeUint64(expiryMs),
    nonce
  )
}

/**
 * True if `proof` shows that the user connected to `nodeKey` in this network. Malformed input gives false. The expiry
 * is ignored, because the node enforced it at the handshake and the result must not depend on the time.
 */
export function verifyUserProof(networkId: Hash, nodeKey: PublicKey, userKey: PublicKey, proof: UserProof): boolean {
  if (!HEX_32_BYTES.test(networkId) || !isPublicKey(nodeKey) || !isPublicKey(userKey)) return false
  if (!Number.isSafeInteger(proof.expiryMs) || proof.expiryMs < 0) return false
  if (proof.nonce.length !== NONCE_BYTES || proof.signature.length !== SIGNATURE_BYTES) return false
  const challenge = challengeOf(networkId, nodeKey, proof.expiryMs, proof.nonce)
  return verifySignature(userKey, Buffer.from(challenge), proof.signature)
}
