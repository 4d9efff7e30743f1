/** Encodes and decodes the messages of HotPocket 0.6 for clients that chose BSON in their handshake. */

import { Binary, calculateObjectSize, deserialize, Int32, Long, serialize, setInternalBufferSize } from 'bson'
import { isSimpleBson } from '../../base/codec/structure.ts'
import { orElse } from '../../base/util/thrown.ts'
import { type Codec, Content, type Message, type Value } from './values.ts'

const INT32_MAX = 2 ** 31 - 1

export const bsonCodec: Codec = {
  encode(message) {
    const document = toDocument(message)
    // The library's buffer holds 17 MiB unless it is told otherwise.
    setInternalBufferSize(calculateObjectSize(document))
    return serialize(document)
  },
  decode(data) {
    // Unpromoted numbers keep their type, and a stranger's regular expressions are not compiled.
    return orElse(
      () => (isSimpleBson(data) ? deserialize(data, { promoteValues: false, bsonRegExp: true }) : null),
      null
    )
  },
  readSignature: readBinary,
  readContent: readBinary,
  readInteger(value) {
    if (value instanceof Int32) return value.value
    return value instanceof Long ? value.toNumber() : null
  }
}

function readBinary(value: unknown): Uint8Array | null {
  return value instanceof Binary ? value.value() : null
}

function toDocument(message: Message): Record<string, unknown> {
  return Object.fromEntries(Object.entries(message).map(([name, value]) => [name, toBson(value)]))
}

function toBson(value: Value): unknown {
  // The library would write a large number as a double, which the protocol does not have.
  if (typeof value === 'number' || typeof value === 'bigint') return value > INT32_MAX ? BigInt(value) : Number(value)
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  if (value instanceof Content) return value.bytes
  return Array.isArray(value) ? value.map(toBson) : toDocument(value)
}
