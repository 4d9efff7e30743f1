/** The part of protobuf 3 that protocols/*.proto use. `npm run generate` turns those files into such schemas. */
export type Scalar = 'bytes' | 'string' | 'uint32' | 'uint64' | 'bool'

/** An implicit field is left out at its default value. A message holds at most one of its 'oneof' fields. */
export type Presence = 'implicit' | 'optional' | 'oneof' | 'repeated'

export interface Field {
  name: string
  /** The name under which `Limits` bounds the content of each element. */
  elementName: string
  /** The field's number and wire type, as they precede each value. */
  tag: number
  type: Scalar | Schema
  presence: Presence
}

export type Message = Record<string, unknown>

export interface Schema {
  /** The fields by ascending number, from 1 and without gaps. */
  readonly fields: readonly Field[]
  /** Returns a message with all default values. */
  create(): object
}

export const WIRE_TYPE = { varint: 0, fixed64: 1, delimited: 2, fixed32: 5 } as const

/** A repeated field's name bounds its elements. That name with a `$` holds the limits within each element. */
export type Limits<T> = { [Name in keyof T]?: T[Name] extends unknown[] ? number : Limits<NonNullable<T[Name]>> } & {
  [Name in keyof T & string as `${Name}$`]?: T[Name] extends (infer Element)[] ? Limits<Element> : never
}

export const NO_BYTES = new Uint8Array(0)

export function isDefault(value: unknown): boolean {
  return typeof value === 'object' ? (value as Uint8Array).length === 0 : !value
}
