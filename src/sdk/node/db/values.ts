/**
 * Converts values on their way into and out of SQLite, so that a value either comes back as it was stored or is
 * refused. The drivers alone would silently store NULL for NaN, or round a large integer.
 */
import { tokensOf } from './sql-text.ts'

const SAFE_MAX = BigInt(Number.MAX_SAFE_INTEGER)
const SAFE_MIN = -SAFE_MAX

/** What this file needs to know of a connection. */
interface Link {
  readonly isBuiltin: boolean
}

export type Callback = (...values: unknown[]) => unknown

function checkSurrogates(text: string): void {
  if (!text.isWellFormed()) throw new RangeError('SQLite cannot hold text with half of a surrogate pair')
}

/** Throws unless SQLite would read all of this SQL as it is written. */
export function checkSqlText(sql: string): void {
  checkSurrogates(sql)
  if (sql.includes('\0')) throw new RangeError('SQLite would stop at a zero byte in this SQL: save its file as UTF-8')
}

function toValue(value: unknown, link: Link): unknown {
  if (Number.isNaN(value)) throw new RangeError('SQLite cannot hold NaN')
  // `node:sqlite` would store these as NULL, 0 or 1.
  if (link.isBuiltin && (value === undefined || typeof value === 'boolean')) {
    throw new TypeError(`SQLite cannot hold ${value}: give null, or a number`)
  }
  if (typeof value === 'string') checkSurrogates(value)
  return value
}

const isPlain = (value: unknown): boolean => value !== Object(value) || ArrayBuffer.isView(value)

/** `node:sqlite` would skip a user's `{}`, move the later values to the left, and store NULL for the last `?`. */
function checkCount(sql: string, values: unknown[]): void {
  const count = values.filter(isPlain).length
  if (sql.split('?').length - 1 <= count) return
  const marks = [...tokensOf(sql)].filter(({ text, end }) => text === '?' && !/\d/.test(sql.charAt(end)))
  if (marks.length > count) throw new RangeError('too few parameters: SQLite cannot hold an array or an object')
}

/** Throws if something else would come back. Looks into lists and sets of named parameters. */
export function toParameters(sql: string, values: unknown[], link: Link): unknown[] {
  if (values.every(Number.isFinite)) return values
  if (values.every(isPlain)) return values.map((value) => toValue(value, link))
  // Libraries for better-sqlite3 hand over one array, which `node:sqlite` does not take.
  const given: unknown[] = values.length === 1 && Array.isArray(values[0]) ? values[0] : values
  const checked = given.map((value) => {
    if (isPlain(value)) return toValue(value, link)
    // better-sqlite3 would take the items of a user's array for values.
    if (Array.isArray(value)) throw new TypeError('SQLite cannot hold an array: make text of it, or spread it')
    const named = Object.entries(value as object)
    const kind = Object(value).constructor?.name ?? 'Object'
    // `node:sqlite` would take a Date or a Map for an empty set of named parameters, and store NULL.
    if (named.length === 0 && kind !== 'Object') {
      throw new TypeError(`SQLite cannot hold this ${kind}: make a number, text or bytes of it`)
    }
    return Object.fromEntries(named.map(([name, part]) => [name, toValue(part, link)]))
  })
  checkCount(sql, checked)
  return checked
}

/**
 * Turns the bigints in a value, a row or a list of rows into numbers, in place. A bigint that a number cannot hold
 * exactly stays as it is.
 */
export function narrow(value: unknown): unknown {
  if (typeof value === 'bigint') return value > SAFE_MAX || value < SAFE_MIN ? value : Number(value)
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  const row = value as Record<string, unknown>
  if (Array.isArray(row)) for (let at = 0; at < row.length; at++) row[at] = narrow(row[at])
  else for (const key in row) row[key] = narrow(row[key])
  return row
}

/** Gives a function of the contract its arguments as rows have them. */
export function exactFunction(compute: Callback, keepsBigInts: boolean, link: () => Link): Callback {
  const wrapped: Callback = (...values) =>
    toValue(compute(...(keepsBigInts ? values : values.map((value) => narrow(value)))) ?? null, link())
  // The drivers tell SQLite this number of arguments.
  return Object.defineProperty(wrapped, 'length', { value: compute.length })
}

/** The same for a step of an aggregate, whose first argument is the contract's own. */
export function exactStep(step: Callback, keepsBigInts: boolean): Callback {
  const wrapped: Callback = (total, ...values) =>
    step(total, ...(keepsBigInts ? values : values.map((value) => narrow(value))))
  return Object.defineProperty(wrapped, 'length', { value: step.length })
}

/** Calls a method that only one of the drivers has. */
export function callDriver(target: object, method: string, values: unknown[]): unknown {
  const call = (target as Record<string, Callback | undefined>)[method]
  if (call === undefined) throw new TypeError(`this driver of SQLite has no method ${method}`)
  return call.apply(target, values)
}
