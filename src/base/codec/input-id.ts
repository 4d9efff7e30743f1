import { PUBLIC_KEY_BYTES, taggedHash } from '../crypto/index.ts'
import type { Hash, PublicKey } from '../model/index.ts'

const INPUT_DOMAIN = 'hp-p2p/input/1'
const HEX_32_BYTES = /^[0-9a-f]{64}$/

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
