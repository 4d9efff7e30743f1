/**
 * The protobuf encoder behind every message type. Its output defines the canonical form, over which hashes and
 * signatures are taken: fields in ascending order, shortest varints, no default values and no packed lists.
 */

import { type Field, isDefault, type Message, type Schema } from './schema.ts'

/** Encodes a message in its canonical form. Absent fields are left out. */
export function encodeMessage(schema: Schema, message: Message): Uint8Array<ArrayBuffer> {
  const buffer = Buffer.allocUnsafe(-putMessage(null, 0, schema, message))
  // Unwritten bytes would leak the pool's earlier content.
  if (putMessage(buffer, buffer.length, schema, message) !== 0)
    throw new Error('a message changed while it was encoded')
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.length)
}

// Each function below puts its bytes before `end` and returns their start. Writing backwards makes a length known
// before its prefix is due. Without a buffer, the functions only measure.

function putMessage(buffer: Buffer | null, end: number, { fields }: Schema, message: Message): number {
  let at = end
  for (let index = fields.length - 1; index >= 0; index--) {
    const field = fields[index] as Field
    const value = message[field.name]
    if (value === undefined || value === null) continue
    if (field.presence === 'repeated') {
      const list = value as unknown[]
      for (let position = list.length - 1; position >= 0; position--) at = putField(buffer, at, field, list[position])
    } else if (field.presence !== 'implicit' || !isDefault(value)) at = putField(buffer, at, field, value)
  }
  return at
}

function putField(buffer: Buffer | null, end: number, { tag, type }: Field, value: unknown): number {
  let at = end
  if (typeof type === 'object') at = putMessage(buffer, end, type, value as Message)
  else if (type === 'bytes') {
    at -= (value as Uint8Array).length
    buffer?.set(value as Uint8Array, at)
  } else if (type === 'string') {
    at -= Buffer.byteLength(value as string)
    buffer?.write(value as string, at, end - at)
  } else {
    const number = type === 'uint64' ? toUint64(value as number) : Number(value) >>> 0
    return putVarint(buffer, putVarint(buffer, end, number), tag)
  }
  return putVarint(buffer, putVarint(buffer, at, end - at), tag)
}

function toUint64(value: number): number {
  if (value >= 0 && value <= Number.MAX_SAFE_INTEGER) return Math.floor(value)
  throw new RangeError(`${value} cannot be encoded: it lies outside 0..2^53 - 1`)
}

function putVarint(buffer: Buffer | null, end: number, value: number): number {
  let start = end - 1
  for (let limit = 0x80; value >= limit; limit *= 0x80) start--
  if (buffer === null) return start
  let rest = value
  for (let at = start; at < end - 1; at++, rest = Math.floor(rest / 0x80)) buffer[at] = (rest & 0x7f) | 0x80
  buffer[end - 1] = rest
  return start
}
