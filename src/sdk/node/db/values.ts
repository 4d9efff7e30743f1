/** A value comes back from SQLite as it was stored, or is refused. The drivers alone would not see to that. */
import type { Link } from './link.js'

const SAFE_MAX = BigInt(Number.MAX_SAFE_INTEGER)
const LONE_SURROGATE = /\p{Surrogate}/u

export type Callback = (...values: unknown[]) => unknown

/** Node.js 22 binds empty bytes as NULL if they have no memory behind them. */
const NO_BYTES = Buffer.alloc(1).subarray(1)

function toValue(value: unknown, link: Link): unknown {
  if (Number.isNaN(value)) throw new RangeError('SQLite cannot hold NaN')
  if (typeof value !== 'string') return ArrayBuffer.isView(value) && value.byteLength === 0 ? NO_BYTES : value
  if (LONE_SURROGATE.test(value)) throw new RangeError('SQLite cannot hold text with half of a surrogate pair')
  if (value.includes('\0') && link.cutsText) {
    throw new RangeError('this Node.js cuts text of SQLite at the character U+0000: store bytes, or use Node.js 24')
  }
  return value
}

/** Throws if something else would come back. Looks into arrays and sets of named parameters. */
export function toParameters(values: unknown[], link: Link): unknown[] {
  // Libraries for better-sqlite3 hand over an array, which `node:sqlite` does not take.
  return (values.some(Array.isArray) ? values.flat() : values).map((value) => {
    if (value !== Object(value) || ArrayBuffer.isView(value)) return toValue(value, link)
    const named = Object.entries(value as object)
    const kind = Object(value).constructor?.name ?? 'Object'
    // `node:sqlite` would take a Date or a Map for an empty set of named parameters, and store NULL.
    if (named.length === 0 && kind !== 'Object') {
      throw new TypeError(`SQLite cannot hold this ${kind}: make a number, text or bytes of it`)
    }
    return Object.fromEntries(named.map(([name, part]) => [name, toValue(part, link)]))
  })
}

/** Takes a value, a row or a list of rows. Turns the bigints that a number holds exactly into numbers, in place. */
export function narrow(value: unknown): unknown {
  if (typeof value === 'bigint') return value > SAFE_MAX || value < -SAFE_MAX ? value : Number(value)
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  const row = value as Record<string, unknown>
  if (Array.isArray(row)) for (let at = 0; at < row.length; at++) row[at] = narrow(row[at])
  else for (const key in row) row[key] = narrow(row[key])
  return row
}

/** Gives a function of the contract its arguments as rows have them. */
export function exactFunction(compute: Callback, keepsBigInts: boolean, link: () => Link): Callback {
  const wrapped: Callback = (...values) => toValue(compute(...(keepsBigInts ? values : values.map(narrow))), link())
  // The drivers tell SQLite this number of arguments.
  return Object.defineProperty(wrapped, 'length', { value: compute.length })
}

/** The same for a step of an aggregate, whose first argument is the contract's own. */
export function exactStep(step: Callback, keepsBigInts: boolean): Callback {
  const wrapped: Callback = (total, ...values) => step(total, ...(keepsBigInts ? values : values.map(narrow)))
  return Object.defineProperty(wrapped, 'length', { value: step.length })
}
