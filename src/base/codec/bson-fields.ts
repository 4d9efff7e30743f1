/**
 * Reads the top level of a BSON document (bsonspec.org, version 1.1). All validators must judge a document alike for
 * ever. What a library accepts would depend on its version and, for nested documents, on the size of the stack.
 */
import { CodecError } from './canonical.ts'

const BINARY = 0x05
const INT32 = 0x10
const INT64 = 0x12

/** Value sizes by type: double, object id, boolean, date, null, int32, timestamp, int64, decimal. */
const FIXED_BYTES: Record<number, number> = { 1: 8, 7: 12, 8: 1, 9: 8, 10: 0, 16: 4, 17: 8, 18: 8, 19: 16 }
/** Strings, documents, arrays and binaries begin with a length, which leaves out this many of their bytes. */
const UNCOUNTED_BYTES: Record<number, number> = { 2: 4, 3: 0, 4: 0, 5: 5 }

type Value = Uint8Array | bigint | undefined

/** Returns the named binaries and integers; undefined for a field that is missing or of another type. @throws CodecError */
export function readBsonFields(document: Buffer, names: readonly string[]): Value[] {
  const end = document.length - 1
  if (end < 4 || document.readUInt32LE(0) !== document.length || document[end] !== 0) throw malformed('a wrong length')
  const values: Value[] = names.map(() => undefined)
  for (let offset = 4; offset < end;) {
    const type = document[offset] as number
    const start = document.indexOf(0, offset + 1) + 1
    const index = names.indexOf(document.toString('latin1', offset + 1, start - 1))
    const size = bsonValueBytes(type, document, start)
    if (size === null) throw malformed(`a field of type ${type}`)
    offset = start + size
    if (offset > end) throw malformed('a field that is cut short')
    if (index >= 0) values[index] = readValue(type, document.subarray(start, offset))
  }
  return values
}

/** The size of the value at `start`, or null for a type that no input has. */
export function bsonValueBytes(type: number, document: Buffer, start: number): number | null {
  const fixed = FIXED_BYTES[type]
  const uncounted = UNCOUNTED_BYTES[type]
  if (fixed !== undefined) return fixed
  if (uncounted === undefined) return null
  return start + 4 > document.length ? 4 : Math.max(5, document.readUInt32LE(start) + uncounted)
}

function readValue(type: number, value: Buffer): Value {
  if (type === BINARY) return value.subarray(5)
  if (type === INT32) return BigInt(value.readInt32LE())
  return type === INT64 ? value.readBigInt64LE() : undefined
}

function malformed(what: string): CodecError {
  return new CodecError('malformed', `the BSON document has ${what}`)
}
