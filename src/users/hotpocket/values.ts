/**
 * The value types and helpers that the JSON and BSON codecs share, for messages to and from HotPocket 0.6 clients.
 * protocols/hotpocket-users.md specifies the messages.
 */
import type { Hash, PublicKey } from '../../base/model/index.ts'

/** Clients refuse a node whose version does not begin with 0.6. */
export const HP_VERSION = '0.6.4'

/** Marks bytes that a contract wrote. The JSON codec sends them as text, whereas it sends a `Uint8Array` as hex. */
export class Content {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }
}

export type Value = string | number | bigint | boolean | null | Uint8Array | Content | Value[] | Message
export interface Message {
  [field: string]: Value
}

/** The readers return null for a value of another type. */
export interface Codec {
  encode(message: Message): Uint8Array
  decode(data: Buffer): Record<string, unknown> | null
  readSignature(value: unknown): Uint8Array | null
  readContent(value: unknown): Uint8Array | null
  readInteger(value: unknown): number | null
}

/** HotPocket puts the byte 0xED before each key. */
export function keyBytes(key: PublicKey): Buffer {
  return Buffer.from(`ed${key}`, 'hex')
}

export function hashBytes(hash: Hash): Buffer {
  return Buffer.from(hash, 'hex')
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
