import { CodecError, checkInteger, checkLength, decodeCanonical, hashOf, hashToBytes } from '../../codec/index.js'
import * as pb from '../../codec/pb/join.js'
import { blake3Hex } from '../../crypto/index.js'
import type { Hash, PublicKey } from '../../model/index.js'
import { CliError, usageError } from '../errors.js'
import { formatTime } from '../terminal/output.js'

const PREFIX = 'hpinvite1_'
const CHECKSUM_BYTES = 4
const BYTES_MAX = 2048
const DATE_MAX_MS = 8.64e15
export const ADDRESSES_MAX = 4
export const SEED_BYTES = 32

export interface Invitation {
  networkId: Hash
  inviter: PublicKey
  /** Multiaddrs without the inviter's peer id. */
  addresses: string[]
  /** The secret of the invitation's key. */
  seed: Uint8Array
  expiresMs: number
}

const checksumOf = (body: Uint8Array): Buffer => Buffer.from(blake3Hex(body), 'hex').subarray(0, CHECKSUM_BYTES)

export function isInvitation(text: string): boolean {
  return text.trimStart().startsWith(PREFIX)
}

export function formatInvitation({ networkId, inviter, seed, ...rest }: Invitation): string {
  const keys = { networkId: hashToBytes(networkId), inviter: hashToBytes(inviter), seed }
  const body = pb.InvitationLine.encode({ ...keys, ...rest })
  return PREFIX + Buffer.concat([body, checksumOf(body)]).toString('base64url')
}

/** Ignores white space, which mail programs add to long lines. Throws CliError if the line is damaged or has expired. */
export function parseInvitation(text: string): Invitation {
  const invitation = decode(Buffer.from(text.replace(/\s/g, '').slice(PREFIX.length), 'base64url'))
  if (invitation === null) throw usageError('the invitation is incomplete or mistyped: copy the whole line again')
  if (invitation.expiresMs > Date.now()) return invitation
  throw new CliError(`the invitation expired at ${formatTime(invitation.expiresMs)}: \`hp-p2p invite\` makes a new one`)
}

function decode(bytes: Buffer): Invitation | null {
  const body = bytes.subarray(0, -CHECKSUM_BYTES)
  if (!checksumOf(body).equals(bytes.subarray(-CHECKSUM_BYTES))) return null
  try {
    const bounds = { name: 'invitation', maxBytes: BYTES_MAX, limits: { addresses: ADDRESSES_MAX } }
    const line = decodeCanonical(pb.InvitationLine, body, bounds)
    checkLength(line.seed, SEED_BYTES, 'seed')
    checkInteger(line.addresses.length, 1, ADDRESSES_MAX, 'addresses')
    checkInteger(line.expiresMs, 0, DATE_MAX_MS, 'expiry')
    return { ...line, networkId: hashOf(line.networkId, 'network id'), inviter: hashOf(line.inviter, 'inviter') }
  } catch (error) {
    if (error instanceof CodecError) return null
    throw error
  }
}
