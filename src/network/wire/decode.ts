/** Helpers for decoding what peers say about themselves, and for making their text safe to log and display. */

import { toCodecError } from '../../base/codec/canonical.ts'
import type { MessageType } from '../../base/codec/protobuf/message-type.ts'
import type { Limits } from '../../base/codec/protobuf/schema.ts'

/**
 * Decodes a peer's description of itself. Fields of a later version are skipped, so that two versions can tell each
 * other that they differ.
 *
 * @throws CodecError and nothing else
 */
export function decodeLenient<T extends object>(
  type: MessageType<T>,
  bytes: Uint8Array,
  name: string,
  limits?: Limits<T>
): T {
  try {
    return type.decode(bytes, { limits })
  } catch (cause) {
    throw toCodecError(cause, name)
  }
}

/** Replaces lone surrogates, so that a peer's text survives any encoding. */
export function wellFormed(text: string): string {
  return Buffer.from(text).toString()
}

/** Truncates a peer's text, and replaces all but printable ASCII, because it goes to logs and terminals. */
export function printable(text: string, max: number): string {
  return text.slice(0, max).replace(/[^\x20-\x7e]/g, '?')
}

export function fromHex(hex: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(Buffer.from(hex, 'hex'))
}
