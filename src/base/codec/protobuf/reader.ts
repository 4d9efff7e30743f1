/**
 * The protobuf decoder behind every message type. It interprets a `Schema`, and bounds repeated fields while it reads,
 * because the bytes come from untrusted peers.
 */

import { isUtf8 } from 'node:buffer'
import { type Field, isDefault, type Message, NO_BYTES, type Schema, WIRE_TYPE } from './schema.ts'

const UINT32_MAX = 0xffff_ffff
/** The weight of a varint's tenth byte, which is its last. */
const LAST_WEIGHT = 2 ** 63

/** A repeated field has more elements than its limit. */
export class TooManyElements extends RangeError {}

/**
 * Decodes one message, and learns in the same pass whether the writer would produce exactly these bytes.
 * Malformed bytes throw a RangeError. Decoded bytes share memory with the input.
 */
export class Reader {
  isCanonical = true
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  /** @param limits see `Limits` */
  readMessage(schema: Schema, end: number, limits: Message | undefined): Message {
    const message = schema.create() as Message
    let lastTag = 0
    let hasChosen = false
    while (this.#at < end) {
      const tag = this.#readVarint(end, UINT32_MAX)
      const field = schema.fields[(tag >>> 3) - 1]
      if (field?.tag !== tag) {
        if (field?.presence === 'repeated' && (tag & 7) === WIRE_TYPE.delimited)
          this.#readPacked(message[field.name] as unknown[], field, end, limits)
        else this.#skipUnknown(tag & 7, end)
        continue
      }
      const { name, presence } = field
      if (tag < lastTag || (tag === lastTag && presence !== 'repeated')) this.isCanonical = false
      lastTag = tag
      if (presence === 'repeated') {
        this.#readElement(message[name] as unknown[], field, end, limits)
        continue
      }
      const value = this.#readValue(field, end, limits?.[name])
      if (presence === 'implicit' ? isDefault(value) : presence === 'oneof' && hasChosen) this.isCanonical = false
      hasChosen ||= presence === 'oneof'
      message[name] = value
    }
    return message
  }

  #readElement(list: unknown[], field: Field, end: number, limits: Message | undefined): void {
    if (list.length === limits?.[field.name]) throw new TooManyElements(`"${field.name}" has too many elements`)
    list.push(this.#readValue(field, end, limits?.[field.elementName]))
  }

  /** Most writers pack a list of numbers into one field. Ours does not, so that form is not canonical. */
  #readPacked(list: unknown[], field: Field, end: number, limits: Message | undefined): void {
    this.isCanonical = false
    const stop = this.#endOf(this.#readVarint(end, UINT32_MAX), end)
    while (this.#at < stop) this.#readElement(list, field, stop, limits)
  }

  #readValue({ type }: Field, end: number, limits: unknown): unknown {
    if (type === 'uint64') return this.#readVarint(end, Number.MAX_SAFE_INTEGER)
    const number = this.#readVarint(end, UINT32_MAX)
    if (type === 'uint32') return number
    if (type === 'bool') {
      if (number > 1) this.isCanonical = false
      return number !== 0
    }
    const start = this.#at
    const stop = this.#endOf(number, end)
    if (typeof type === 'object') return this.readMessage(type, stop, limits as Message | undefined)
    this.#at = stop
    const bytes = number === 0 ? NO_BYTES : this.#bytes.subarray(start, stop)
    if (type === 'bytes') return bytes
    if (!isUtf8(bytes)) this.isCanonical = false
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()
  }

  #readVarint(end: number, max: number): number {
    let value = 0
    for (let weight = 1; weight <= LAST_WEIGHT && value <= max; weight *= 0x80) {
      if (this.#at >= end) throw new RangeError('it ends within a number')
      const byte = this.#bytes[this.#at++] as number
      value += (byte & 0x7f) * weight
      if (byte === 0 && weight > 1) this.isCanonical = false
      if (byte < 0x80 && value <= max) return value
    }
    throw new RangeError('a number in it is too large')
  }

  #endOf(length: number, end: number): number {
    if (length > end - this.#at) throw new RangeError('it ends within a field')
    return this.#at + length
  }

  #skipUnknown(wireType: number, end: number): void {
    this.isCanonical = false
    if (wireType === WIRE_TYPE.varint) this.#readVarint(end, Number.POSITIVE_INFINITY)
    else if (wireType === WIRE_TYPE.delimited) this.#at = this.#endOf(this.#readVarint(end, UINT32_MAX), end)
    else if (wireType === WIRE_TYPE.fixed64) this.#at = this.#endOf(8, end)
    else if (wireType === WIRE_TYPE.fixed32) this.#at = this.#endOf(4, end)
    else throw new RangeError(`a field in it has the unknown wire type ${wireType}`)
  }
}
