/** The type with which an answer arrives. It travels as JSON, so a `Date` becomes text, and an object loses its methods. */

/** Bytes travel as they are, if they are the whole answer. */
export type Received<Value> = unknown extends Value ? Value : Value extends Uint8Array ? Uint8Array : Json<Value>

type Callable = (...words: never[]) => unknown
/** The library refuses an answer that holds one of these. */
type Refused = ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp | ArrayBufferView | Promise<unknown>

type Json<Value> = unknown extends Value
  ? Value
  : Value extends string | number | boolean | null
    ? Value
    : Value extends bigint
      ? number | bigint // A small one arrives as a number.
      : Value extends { toJSON(...words: never[]): infer Form }
        ? Json<Form>
        : Value extends Refused | Callable
          ? never
          : Value extends readonly unknown[]
            ? { [Index in keyof Value]: Json<Value[Index]> }
            : Value extends object
              ? { [Key in keyof Value as KeptKey<Key, Value[Key]>]: Member<Value[Key]> }
              : null

type KeptKey<Key, Value> = Key extends symbol
  ? never
  : unknown extends Value
    ? Key
    : [Value] extends [Callable]
      ? never
      : Key

/** An object leaves out a member that is undefined. Anywhere else, that becomes null. */
type Member<Value> = Value extends Callable | undefined ? undefined : Json<Value>
