import { Reader } from './reader.ts'
import { type Field, type Limits, type Message, type Presence, type Schema, WIRE_TYPE } from './schema.ts'
import { encodeMessage } from './writer.ts'

type FieldRow<T> = [number: number, name: keyof T & string, type: Field['type'], presence?: Presence]

/**
 * The codec of one protobuf message. Protobuf libraries accept many encodings of a value, so every signed message would
 * have to be encoded again and compared. One reader and one writer for all messages also stay in the processor's cache.
 */
export class MessageType<T extends object> implements Schema {
  readonly fields: readonly Field[]
  readonly create: () => T

  constructor(create: () => T, rows: FieldRow<T>[]) {
    this.create = create
    this.fields = rows.map(([number, name, type, presence = 'implicit']) => {
      const isVarint = type === 'uint32' || type === 'uint64' || type === 'bool'
      const tag = number * 8 + (isVarint ? WIRE_TYPE.varint : WIRE_TYPE.delimited)
      return { name, elementName: `${name}$`, tag, type, presence }
    })
  }

  encode(message: Partial<T>): Uint8Array<ArrayBuffer> {
    return encodeMessage(this, message)
  }

  /** Accepts any encoding, and skips unknown fields. Signed or hashed bytes need `decodeCanonical`. */
  decode(bytes: Uint8Array, options?: { limits?: Limits<T> }): T {
    return new Reader(bytes).readMessage(this, bytes.length, options?.limits as Message | undefined) as T
  }
}
