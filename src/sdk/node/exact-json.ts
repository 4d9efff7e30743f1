/**
 * JSON that preserves a value exactly, or refuses it. JSON.stringify silently turns NaN into null and a Map into {},
 * and JSON.parse rounds large integers. Here the first two throw, and a large integer becomes a bigint. The built-in
 * functions are tried first, and the slower code runs only if their text shows that something may have been lost.
 *
 * The contract library, the client and the commands share this file, so it imports nothing from Node.js. docs/data.md
 * has the rules.
 */

/**
 * In the state, a carriage return follows the digits of a bigint and the brace of a Buffer, so that both come back with
 * their type. It is white space to every other reader, and no other writer puts one there.
 */
const MARK = '\r'
const MARKED_BUFFER = `{${MARK}"type":"Buffer"`

/** JSON would silently keep nothing of these, or make an object of numbers of them. */
const LOSSY = [Map, Set, WeakMap, WeakSet, RegExp, ArrayBuffer]
const INTEGER = /^-?\d+$/

type Fields = Record<string, unknown>

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null
const isInstance = (value: object): boolean =>
  !Array.isArray(value) && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) !== null
const isBuffer = (value: unknown): value is Uint8Array => value instanceof Uint8Array && 'toJSON' in value

/** True for a Boolean, Number or String object and the result of JSON.rawJSON, which JSON writes without braces. */
const isWrapped = (value: object): boolean =>
  [Boolean, Number, String].some((kind) => value instanceof kind) || Object(JSON).isRawJSON?.(value) === true

/** An error, an iterator, or an instance that has only private fields. */
const hidesContent = (value: object): boolean =>
  isInstance(value) && !isWrapped(value) && Object.keys(value).length === 0

/** @param part what is left of `holder[key]` after its `toJSON` */
function refuseLossy(holder: Fields, key: string, part: unknown): void {
  if (typeof part === 'number' && !Number.isFinite(part)) throw new RangeError(`JSON cannot hold ${part}`)
  if (part instanceof Promise) throw new TypeError('JSON cannot hold a Promise: await it first')
  if (part === null && holder[key] instanceof Date) throw new RangeError('JSON cannot hold an invalid Date')
  // An object's methods are no part of its value, but anywhere else a function would become null.
  if (key === '' || Array.isArray(holder)) {
    if (typeof part === 'function') throw new TypeError('JSON cannot hold a function: call it first')
    if (typeof part === 'symbol') throw new TypeError('JSON cannot hold a symbol: make text of it')
  }
  if (!isObject(part)) return
  if (LOSSY.some((kind) => part instanceof kind) || ArrayBuffer.isView(part) || hidesContent(part)) {
    const name = part.constructor?.name || 'generator'
    throw new TypeError(`JSON cannot hold a ${name}: make an array, an object or text of it`)
  }
}

/** Does what JSON.stringify does, and also writes bigints and marks. */
function format(key: string, given: unknown, mark: string): string | undefined {
  if (isBuffer(given)) return `{${mark}${JSON.stringify(given).slice(1)}`
  const value: unknown = typeof Object(given).toJSON === 'function' ? Object(given).toJSON(key) : given
  if (typeof value === 'bigint') return `${value}${mark}`
  if (!isObject(value) || isWrapped(value)) return JSON.stringify(value)
  if (Array.isArray(value)) return `[${Array.from(value, (item, at) => format(`${at}`, item, mark) ?? 'null').join()}]`
  const members = Object.entries(value).flatMap(([name, member]) => {
    const text = format(name, member, mark)
    return text === undefined ? [] : `${JSON.stringify(name)}:${text}`
  })
  return `{${members.join()}}`
}

/** The fast path. Returns null if JSON.stringify fails, or if its text could stem from a value that needs more care. */
function formatQuickly(value: unknown): string | null {
  try {
    const text = JSON.stringify(value) ?? 'null'
    return /null|\{\}|\{"0":|\{"type":"Buffer"/.test(text) ? null : text
  } catch {
    return null
  }
}

function formatWithCare(value: unknown, mark: string): string {
  let isSpecial = false
  const text = JSON.stringify(value, function (this: Fields, key, part: unknown) {
    refuseLossy(this, key, part)
    const isOurs = typeof part === 'bigint' || (isObject(part) && isBuffer(this[key]))
    isSpecial ||= isOurs
    return isOurs ? 0 : part
  })
  return (isSpecial ? format('', value, mark) : text) ?? 'null'
}

/** Writes a bigint with all its digits. Throws for a value of which JSON would lose a part. */
export const toJson = (value: unknown): string => formatQuickly(value) ?? formatWithCare(value, '')

/** Names what `parseStored` would not give back of this part itself, or returns null. */
function findOtherType(part: unknown): string | null {
  if (typeof part === 'function' || typeof part === 'symbol') return `a ${typeof part}`
  if (typeof part === 'bigint') return 'toJSON' in BigInt.prototype ? 'a bigint while BigInt has a toJSON method' : null
  if (!isObject(part) || isBuffer(part)) return null
  // Array.prototype is itself an array, in any realm. That of a subclass is not.
  const isSubclass = Array.isArray(part) ? !Array.isArray(Object.getPrototypeOf(part)) : isInstance(part)
  if (isSubclass) return `a ${part.constructor?.name}`
  if (typeof part.toJSON === 'function') return 'a toJSON method'
  if (isWrapped(part)) return 'a result of JSON.rawJSON'
  if (Array.isArray(part) && Object.keys(part).length > part.length) return 'an array with named properties'
  const isShown = (key: symbol) => Object.prototype.propertyIsEnumerable.call(part, key)
  return Object.getOwnPropertySymbols(part).some(isShown) ? 'a symbol as a key' : null
}

/** It does not recurse, because the depth at which the stack ends differs between a fresh process and a warm one. */
function refuseOtherTypes(whole: unknown): void {
  const parts = [whole]
  for (const part of parts) {
    if (part === undefined) throw new TypeError('the state cannot hold undefined: store null instead')
    const kind = findOtherType(part)
    if (kind !== null) throw new TypeError(`the state cannot hold ${kind}: store a plain object, a number or text`)
    if (!isObject(part) || isBuffer(part)) continue
    if (Array.isArray(part)) for (const item of part) parts.push(item)
    // A member that is undefined is left out, and so still reads as undefined.
    else for (const member of Object.values(part)) if (member !== undefined) parts.push(member)
  }
}

/** The same for the state. It also throws for a part that `parseStored` would give back as another type, such as a Date. */
export function toStored(value: unknown): string {
  const json = formatQuickly(value) ?? formatWithCare(value, MARK)
  refuseOtherTypes(value)
  return json
}

/** Writes a bigint too, and refuses nothing. */
export const toJsonLine = (value: unknown): string => formatQuickly(value) ?? format('', value, '') ?? 'null'

/** An integer stays a number if that is written with the same digits, as is every number that JavaScript has written. */
const losesDigits = (token: string): boolean => token.length > 15 && INTEGER.test(token) && `${Number(token)}` !== token

/** The number 1234567890123456800 is written so, but SQLite and BigInt() get its true value, 1234567890123456768. */
const losesValue = (token: string): boolean =>
  losesDigits(token) || (token.length > 15 && INTEGER.test(token) && BigInt(Number(token)) !== BigInt(token))

/** The result looks to a program like the object that JSON makes of a Buffer too, which a state may hold in its place. */
function toBuffer({ type, data }: Fields): Uint8Array {
  const buffer: Uint8Array = Object(globalThis).Buffer.from(data)
  return Object.defineProperties(buffer, { type: { value: type }, data: { value: data } })
}

/** The index after the string that begins at `start`. A pattern would overflow its stack on millions of escapes. */
function endOfString(json: string, start: number): number {
  let at = start + 1
  while (json[at] !== '"') at += json[at] === '\\' ? 2 : 1
  return at + 1
}

/** Builds the value of a text that is known to be JSON. JSON.parse sees only its strings, numbers and words. */
function rebuild(json: string, hasMarks: boolean, needsBigInt: typeof losesDigits): unknown {
  const next = /[{}[\]"]|[\w.+-]+\r?/g
  const open: { items: unknown[]; isMarked: boolean }[] = []
  let items: unknown[] = []
  for (let found = next.exec(json); found !== null; found = next.exec(json)) {
    const [token] = found
    if (token === '{' || token === '[') {
      open.push({ items, isMarked: hasMarks && json.startsWith(MARKED_BUFFER, found.index) })
      items = []
    } else if (token === '}' || token === ']') {
      const outer = open.pop() as (typeof open)[number]
      const value = token === ']' ? items : toObject(items)
      items = outer.items
      items.push(outer.isMarked ? toBuffer(value as Fields) : value)
    } else if (token === '"') {
      next.lastIndex = endOfString(json, found.index)
      items.push(JSON.parse(json.slice(found.index, next.lastIndex)))
    } else {
      const word = token.trimEnd()
      const isBig = needsBigInt(word) || (hasMarks && word !== token && INTEGER.test(word))
      items.push(isBig ? BigInt(word) : JSON.parse(word))
    }
  }
  return items[0]
}

function toObject(keysAndValues: unknown[]): Fields {
  const entries: [string, unknown][] = []
  for (let at = 0; at < keysAndValues.length; at += 2)
    entries.push([keysAndValues[at] as string, keysAndValues[at + 1]])
  return Object.fromEntries(entries)
}

/**
 * What JSON.parse may get wrong: the digits of a long integer, and a key with an escape. Some versions of V8 can take
 * such a key for another that the process has parsed before, even another user's (nodejs/node#63785).
 */
const NEEDS_CARE = /\d{16}|\\.[^"\\]*"\s*:/

function parse(json: string, hasMarks: boolean, needsBigInt = losesDigits): unknown {
  const value: unknown = JSON.parse(json)
  return hasMarks || NEEDS_CARE.test(json) ? rebuild(json, hasMarks, needsBigInt) : value
}

/** As JSON.parse, but an integer whose digits a number would change becomes a bigint. */
export const parseExact = (json: string): unknown => parse(json, false)

/**
 * The same for a user's message, whose integer also becomes a bigint if a number would only print like it. Answers and
 * stored values cannot follow this rule, because programs have written their large numbers there with such digits.
 */
export const parseRequest = (json: string): unknown => parse(json, false, losesValue)

export const parseStored = (json: string): unknown => parse(json, json.includes(MARK))

/** False for text with half of a surrogate pair, which UTF-8 cannot hold. */
export const isWellFormed = (text: string): boolean => !/\p{Surrogate}/u.test(text)
