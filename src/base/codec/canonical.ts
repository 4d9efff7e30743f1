/**
 * What all decoders share: strict protobuf decoding, and checks of lengths, ranges and order. Hashes and signatures are
 * taken over encoded bytes, so each value must have exactly one accepted encoding. The bytes come from untrusted peers,
 * and every refusal is a `CodecError`.
 */

import { toHex } from '../crypto/hex.ts'
import { CodecError } from './error.ts'
import type { MessageType } from './protobuf/message-type.ts'
import { Reader, TooManyElements } from './protobuf/reader.ts'
import type { Limits, Message } from './protobuf/schema.ts'

export { CodecError, type CodecErrorCode, unlessMalformed } from './error.ts'

export const HASH_BYTES = 32
export const KEY_BYTES = 32
export const SIGNATURE_BYTES = 64

export interface DecodeCanonicalOptions<T> {
  maxBytes: number
  /** What is decoded, for the error message, e.g. "ledger header". */
  name: string
  /** How many elements each repeated field may have. */
  limits?: Limits<T>
}

/**
 * Decodes only the canonical encoding, so that one value has one hash. Unknown fields, another order of fields,
 * spelled-out defaults and padded numbers are refused. The result shares memory with `bytes`.
 *
 * @throws CodecError and nothing else
 */
export function decodeCanonical<T extends object>(
  type: MessageType<T>,
  bytes: Uint8Array,
  options: DecodeCanonicalOptions<T>
): T {
  const { maxBytes, name, limits } = options
  if (bytes.length > maxBytes) {
    throw new CodecError('too-large', `${name}: ${bytes.length} bytes, at most ${maxBytes} are allowed`)
  }
  const reader = new Reader(bytes)
  try {
    const message = reader.readMessage(type, bytes.length, limits as Message | undefined)
    if (reader.isCanonical) return message as T
  } catch (cause) {
    throw toCodecError(cause, name)
  }
  throw new CodecError('not-canonical', `${name}: the bytes are not its canonical encoding`)
}

/** Wraps an error of the protobuf reader. */
export function toCodecError(cause: unknown, name: string): CodecError {
  const code = cause instanceof TooManyElements ? 'too-large' : 'malformed'
  return new CodecError(code, `${name}: ${(cause as Error).message}`, { cause })
}

/** The value of each lower-case hex digit by its character code, and else -1. */
const DIGITS = Int8Array.from({ length: 128 }, (_, code) => '0123456789abcdef'.indexOf(String.fromCharCode(code)))

const notHex = (length: number, name: string): CodecError =>
  new CodecError('malformed', `${name}: ${length * 2} lower-case hex digits are needed`)

/** For a hash or a key, this loop is several times faster than a regular expression and a call into `Buffer`. */
function writeHex(target: Uint8Array, at: number, hex: string, length: number, name: string): void {
  if (typeof hex !== 'string' || hex.length !== length * 2) throw notHex(length, name)
  for (let index = 0; index < length; index++) {
    const byte = ((DIGITS[hex.charCodeAt(2 * index)] ?? -1) << 4) | (DIGITS[hex.charCodeAt(2 * index + 1)] ?? -1)
    if (byte < 0) throw notHex(length, name)
    target[at + index] = byte
  }
}

/**
 * The bytes of a lower-case hex string of exactly `length` bytes.
 *
 * @throws CodecError 'malformed'
 */
export function hexToBytes(hex: string, length: number, name = 'hex string'): Uint8Array<ArrayBuffer> {
  const bytes = Buffer.allocUnsafe(length)
  writeHex(bytes, 0, hex, length, name)
  return bytes
}

/** Like `hexToBytes` for a hash or key, but writes into `target`. */
export function writeHash(target: Buffer, at: number, hex: string, name: string): void {
  writeHex(target, at, hex, HASH_BYTES, name)
}

/**
 * Lower-case hex of exactly `length` bytes.
 *
 * @throws CodecError 'malformed'
 */
export function bytesToHex(bytes: Uint8Array, length: number, name = 'bytes'): string {
  checkLength(bytes, length, name)
  return toHex(bytes)
}

export function hashToBytes(hash: string): Uint8Array<ArrayBuffer> {
  return hexToBytes(hash, HASH_BYTES, 'hash')
}

export function hashOf(bytes: Uint8Array, name: string): string {
  return bytesToHex(bytes, HASH_BYTES, name)
}

/** @throws CodecError 'malformed' when `bytes` has another length. */
export function checkLength(bytes: Uint8Array, length: number, name: string): void {
  if (bytes.length !== length) {
    throw new CodecError('malformed', `${name}: ${bytes.length} bytes, ${length} are needed`)
  }
}

/** @throws CodecError 'out-of-range' when `value` is not a whole number in min..max. */
export function checkInteger(value: number, min: number, max: number, name: string): number {
  if (!Number.isSafeInteger(value) || value < min || value > max) {
    throw new CodecError('out-of-range', `${name}: ${value} is not a whole number in ${min}..${max}`)
  }
  return value
}

/** @throws CodecError 'too-large' when there are more than `max`. */
export function checkCount(count: number, max: number, name: string): void {
  if (count > max) throw new CodecError('too-large', `${name}: ${count}, at most ${max} are allowed`)
}

/** @throws CodecError 'out-of-range' when the hex strings are not strictly ascending. */
export function checkAscending(values: readonly string[], name: string): void {
  for (let index = 1; index < values.length; index++) {
    if ((values[index - 1] as string) >= (values[index] as string)) {
      throw new CodecError('out-of-range', `${name}: not in strictly ascending order at position ${index}`)
    }
  }
}

export const UINT32_MAX = 0xffff_ffff
