/**
 * The challenge with which a user logs in, and the ids of unsigned inputs. The signed challenge is the user's proof. It
 * travels in proposals, so that other nodes can verify that the user really connected to the proposer, and can compute
 * the same input ids. See protocols/users.md, "The proof of a user".
 */
import { isPublicKey, PUBLIC_KEY_BYTES, SIGNATURE_BYTES, taggedHash, verifySignature } from '../crypto/index.js'
import type { Hash, PublicKey, UserProof } from '../model/index.js'

const CHALLENGE_DOMAIN = 'hp-p2p/user-challenge/1'
const INPUT_DOMAIN = 'hp-p2p/input/1'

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

/** These bytes precede an input's content in its id. Inputs come in runs of one session, which share all but the ordinal. */
const prefix = Buffer.alloc(PUBLIC_KEY_BYTES + 64 + 8)
let lastSession: { userKey: PublicKey; challenge: string } | null = null

/**
 * Computes an input's id from its user, session, position and content. Other nodes compute the same id from a proposal.
 *
 * @param ordinal the number of earlier inputs on the same connection
 */
export function inputIdOf(userKey: PublicKey, challenge: string, ordinal: number, content: Uint8Array): Hash {
  if (lastSession?.userKey !== userKey || lastSession.challenge !== challenge) {
    if (!HEX_32_BYTES.test(userKey)) throw new RangeError(`user key must be 64 hex digits, not "${userKey}"`)
    if (!HEX_32_BYTES.test(challenge)) throw new RangeError('challenge must be 64 lower-case hex digits')
    prefix.write(userKey, 'hex')
    prefix.write(challenge, PUBLIC_KEY_BYTES, 'latin1')
    lastSession = { userKey, challenge }
  }
  prefix.writeUInt32BE(Math.floor(ordinal / 2 ** 32), prefix.length - 8)
  prefix.writeUInt32BE(ordinal % 2 ** 32, prefix.length - 4)
  return taggedHash(INPUT_DOMAIN, prefix, content)
}
