/** What the messages of HotPocket 0.6 are made of, in either codec. protocols/hotpocket-users.md specifies them. */
import type { Hash, PublicKey } from '../../model/index.js'

/** Clients refuse a node whose version does not begin with 0.6. */
export const HP_VERSION = '0.6.4'

/** Bytes that a contract wrote. JSON carries them as text, and all other bytes as hex. */
export class Content {
  constructor(readonly bytes: Uint8Array) {}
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

export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
