/**
 * Bounds the cost of parsing an untrusted JSON or BSON document, by measuring it first. These checks also decide
 * whether a signed input is valid, so they are rules of consensus and must be equal on all nodes.
 */
import { fitsJsonBounds, type JsonBounds } from '../util/json.ts'
import { bsonValueBytes } from './bson-fields.ts'

/** The limit for a message apart from its strings and binaries. Megabytes of tiny values would stall the parsers. */
export const STRUCTURE_BYTES = 8192
/** Every release accepts any depth that fits into these bytes. */
export const STRUCTURE_BOUNDS: JsonBounds = { structure: STRUCTURE_BYTES, depth: STRUCTURE_BYTES }

const STRING = 2
const BINARY = 5
/** No message with a large payload has more fields than this. */
const LEADING_FIELDS = 16

/** Only BSON ends with a zero byte. */
export function isSimpleContainer(data: Buffer): boolean {
  if (data.at(-1) === 0) return isSimpleBson(data)
  // Latin-1 makes one character of each byte.
  return data.length <= STRUCTURE_BYTES || fitsJsonBounds(data.toString('latin1'), STRUCTURE_BOUNDS)
}

/** True if at most STRUCTURE_BYTES lie outside the strings and binaries among the leading fields. */
export function isSimpleBson(data: Buffer): boolean {
  let payloadBytes = 0
  for (let field = 0, at = 4; data.length - payloadBytes > STRUCTURE_BYTES; field++) {
    const type = data[at] ?? 0
    const start = data.indexOf(0, at) + 1
    const size = start === 0 || field === LEADING_FIELDS ? null : bsonValueBytes(type, data, start)
    if (size === null) return false
    if (type === STRING || type === BINARY) payloadBytes += size
    at = start + size
  }
  return true
}
