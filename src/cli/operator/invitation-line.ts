/**
 * Encodes and parses the line that `hp-p2p invite` prints: a prefix, followed by a protobuf message and its checksum in
 * base64url. The checksum catches a line that a chat or a mail has cut or wrapped.
 */
import {
  bytesToHex,
  CodecError,
  checkInteger,
  checkLength,
  decodeCanonical,
  hashOf,
  hashToBytes,
  LIMITS
} from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/join.ts'
import { blake3Hex } from '../../base/crypto/index.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { formatNetworkId, type NamedValidators, parseNetworkId } from '../../base/model/network-id.ts'
import { CliError, usageError } from '../errors.ts'
import { formatTime } from '../terminal/output.ts'
import { INVITATION_PREFIX } from '../terminal/pasted.ts'

const CHECKSUM_BYTES = 4
const BYTES_MAX = 4096
const PREFIX_BYTES = 12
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
  /** With these, the line carries the full id. */
  validators?: NamedValidators | undefined
  isForObserver?: boolean
}

const checksumOf = (body: Uint8Array): Buffer => Buffer.from(blake3Hex(body), 'hex').subarray(0, CHECKSUM_BYTES)

export function isInvitation(text: string): boolean {
  return text.includes(INVITATION_PREFIX)
}

export function formatInvitation({ networkId, inviter, seed, validators, ...rest }: Invitation): string {
  const keys = { networkId: hashToBytes(networkId), inviter: hashToBytes(inviter), seed }
  const named = validators && { ...validators, prefixes: validators.prefixes.map((each) => Buffer.from(each, 'hex')) }
  const body = pb.InvitationLine.encode({ ...keys, ...rest, validators: named })
  return INVITATION_PREFIX + Buffer.concat([body, checksumOf(body)]).toString('base64url')
}

/** The id with which the new node verifies the network. */
export function networkIdIn({ networkId, validators }: Invitation): string {
  return validators === undefined ? networkId : formatNetworkId(networkId, validators)
}

/** Returns null unless the text holds a whole invitation. */
export function findInvitation(text: string): Invitation | null {
  const digits = new RegExp(`${INVITATION_PREFIX}([\\w-]+)`).exec(text)?.[1]
  return digits === undefined ? null : decode(Buffer.from(digits, 'base64url'))
}

/** Throws CliError if the invitation is damaged or has expired. */
export function parseInvitation(text: string): Invitation {
  const invitation = findInvitation(text)
  if (invitation === null)
    throw usageError('the invitation is incomplete or mistyped: copy the whole line again, without line breaks')
  if (invitation.expiresMs > Date.now()) return invitation
  throw new CliError(`the invitation expired at ${formatTime(invitation.expiresMs)}: \`hp-p2p invite\` makes a new one`)
}

function decode(bytes: Buffer): Invitation | null {
  const body = bytes.subarray(0, -CHECKSUM_BYTES)
  if (!checksumOf(body).equals(bytes.subarray(-CHECKSUM_BYTES))) return null
  try {
    const limits = { addresses: ADDRESSES_MAX, validators: { prefixes: LIMITS.validators } }
    const bounds = { name: 'invitation', maxBytes: BYTES_MAX, limits }
    const line = decodeCanonical(pb.InvitationLine, body, bounds)
    checkLength(line.seed, SEED_BYTES, 'seed')
    checkInteger(line.addresses.length, 1, ADDRESSES_MAX, 'addresses')
    checkInteger(line.expiresMs, 0, DATE_MAX_MS, 'expiry')
    const validators = line.validators && {
      ...line.validators,
      prefixes: line.validators.prefixes.map((each) => bytesToHex(each, PREFIX_BYTES, 'validator'))
    }
    const keys = { networkId: hashOf(line.networkId, 'network id'), inviter: hashOf(line.inviter, 'inviter') }
    const invitation = { ...line, ...keys, validators }
    return parseNetworkId(networkIdIn(invitation)) === null ? null : invitation
  } catch (error) {
    if (error instanceof CodecError) return null
    throw error
  }
}
