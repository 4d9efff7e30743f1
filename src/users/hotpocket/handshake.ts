/**
 * The handshake of HotPocket 0.6. The user signs the node's challenge, and may ask the node to sign a challenge in
 * return. The node signs that with its own key, so it must refuse any text whose signature would be valid for another
 * purpose, such as a vote.
 */
import { HASH_BYTES } from '../../base/codec/index.ts'
import { SIGNATURE_BYTES } from '../../base/crypto/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { jsonCodec } from './json-codec.ts'

const KEY = /^ed[0-9a-f]{64}$/i
/** Control characters are excluded, because libp2p's envelopes and BSON containers begin with some. */
const SERVER_CHALLENGE = /^[\x20-\x7e]{1,32}$/

/** The other texts that a node's key signs. The last two apply where a contract logs in as a user with that key. */
const MEANINGFUL = [/^hp-p2p\//, /^(noise-)?libp2p-/, /^[0-9a-f]{64}$/, /^\s*\{/]

export interface ChallengeResponse {
  user: PublicKey
  signature: Uint8Array
  protocol: 'json' | 'bson'
  serverChallenge: string | null
  /** This node's extension, which HotPocket's clients never ask for. */
  wantsNotices: boolean
}

/** The user's answer to the challenge, or what is wrong with it in a few words. */
export function parseChallengeResponse(data: Buffer): ChallengeResponse | string {
  const message = jsonCodec.decode(data)
  if (message === null) return 'the first message must be a JSON object'
  const { type, pubkey, protocol, server_challenge: challenge } = message
  const signature = jsonCodec.readSignature(message.sig)
  if (type !== 'user_challenge_response') return 'the first message must have type "user_challenge_response"'
  if (typeof pubkey !== 'string' || !KEY.test(pubkey)) return 'pubkey must be "ed" and 64 hex digits'
  if (signature?.length !== SIGNATURE_BYTES) return 'sig must be 128 hex digits'
  if (protocol !== 'json' && protocol !== 'bson') return 'protocol must be "json" or "bson"'
  if (challenge !== undefined && (typeof challenge !== 'string' || !SERVER_CHALLENGE.test(challenge))) {
    return 'server_challenge must be 1 to 32 printable ASCII characters'
  }
  const user = pubkey.slice(2).toLowerCase()
  return { user, signature, protocol, serverChallenge: challenge ?? null, wantsNotices: message.notices === true }
}

/**
 * The bytes with which the node proves its key. A stranger chooses their start, and the contract their end.
 *
 * @returns null if their signature would also be valid for something else, such as an output root or a vote
 */
export function serverProofBytes(challenge: string, contractId: string, version: string): Buffer | null {
  const text = challenge + contractId + version
  const bytes = Buffer.from(text)
  return bytes.length === HASH_BYTES || MEANINGFUL.some((pattern) => pattern.test(text)) ? null : bytes
}
