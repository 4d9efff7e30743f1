/**
 * Encodes and parses the line that `hp-p2p invite` prints: a prefix, followed by a protobuf message and its checksum in
 * base64url. People pass it on through chats and mails, so the parser tolerates line breaks, quotes and surrounding
 * words.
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
} from '../../base/codec/index.js'
import * as pb from '../../base/codec/pb/join.js'
import { blake3Hex } from '../../base/crypto/index.js'
import type { Hash, PublicKey } from '../../base/model/index.js'
import { formatNetworkId, type NamedValidators, parseNetworkId } from '../../base/model/network-id.js'
import { CliError, usageError } from '../errors.js'
import { formatTime } from '../terminal/output.js'
import { INVITATION_PREFIX } from '../terminal/pasted.js'

const CHECKSUM_BYTES = 4
const BYTES_MAX = 4096
const PREFIX_BYTES = 12
const PASTED_CHARS_MAX = 8192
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
  return findPieces(text) !== null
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

/** Returns the runs of base64url after the prefix, or null without a prefix. A line break may split the prefix too. */
function findPieces(text: string): string[] | null {
  const runs = text.slice(0, PASTED_CHARS_MAX).match(/[\w-]+/g) ?? []
  const at = runs.join('').toLowerCase().indexOf(INVITATION_PREFIX)
  if (at < 0) return null
  let skipped = at + INVITATION_PREFIX.length
  return runs.flatMap((run) => {
    const rest = run.slice(Math.max(0, skipped))
    skipped -= run.length
    return rest === '' ? [] : [rest]
  })
}

/** The checksum tells where the invitation ends, and the words after it begin. */
export function findInvitation(text: string): Invitation | null {
  let digits = ''
  for (const piece of findPieces(text) ?? []) {
    digits += piece
    const invitation = decode(Buffer.from(digits, 'base64url'))
    if (invitation !== null) return invitation
  }
  return null
}

/** Joins the arguments into which the shell has split an invitation with spaces. An incomplete one is left as it is. */
export function joinInvitation(argv: string[]): string[] {
  const first = argv.findIndex(isInvitation)
  for (let end = first + 1; first >= 0 && end <= argv.length; end++) {
    const text = argv.slice(first, end).join(' ')
    if (findInvitation(text) !== null) return argv.toSpliced(first, end - first, text)
  }
  return argv
}

/**
 * Takes an invitation as it was pasted: with line breaks, quotes or words around it. Throws CliError if it is damaged or
 * has expired.
 */
export function parseInvitation(text: string): Invitation {
  const invitation = findInvitation(text)
  if (invitation === null) throw usageError('the invitation is incomplete or mistyped: copy the whole line again')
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
