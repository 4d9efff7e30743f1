/**
 * The one way to read JSON that a contract, a user or another node has made. JSON.parse builds some 70 bytes for each
 * bracket, and whatever walks the result needs a stack frame for each level. So the text is measured first.
 */

/** Strings cost about their own size, so only what lies between them is bounded. */
export interface JsonBounds {
  /** Characters outside of strings. Each string counts as one. */
  structure: number
  /** Levels of arrays and objects. */
  depth: number
}

/** These bounds fit a message of a few fields, however long its strings are. */
const MESSAGE_BOUNDS: JsonBounds = { structure: 8192, depth: 64 }

/** The text may be valid JSON, but was not parsed. */
export class JsonBoundsError extends RangeError {}

const QUOTE = 0x22
const COMMA = 0x2c
const COLON = 0x3a
const BACKSLASH = 0x5c
const OPEN_ARRAY = 0x5b
const CLOSE_ARRAY = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d
const SCALAR = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y
const ESCAPE = /\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/y

/** @throws JsonBoundsError, or SyntaxError if the text is not JSON */
export function parseJson(text: string, bounds = MESSAGE_BOUNDS): unknown {
  if (fitsJsonBounds(text, bounds)) return JSON.parse(text)
  throw new JsonBoundsError('the JSON has too many values, or nests too deeply')
}

/** Returns undefined for a text that is not JSON, or exceeds the bounds. */
export function tryParseJson(text: string, bounds = MESSAGE_BOUNDS): unknown {
  try {
    return parseJson(text, bounds)
  } catch {
    return undefined
  }
}

/** Measures a text without checking its syntax. */
export function fitsJsonBounds(text: string, { structure, depth }: JsonBounds): boolean {
  for (let at = 0, outside = 0, level = 0; at < text.length; at++) {
    outside++
    if (outside > structure) return false
    const code = text.charCodeAt(at)
    if (code === QUOTE) at = findClosingQuote(text, at)
    else if (code === CLOSE_ARRAY || code === CLOSE_OBJECT) level--
    else if (code === OPEN_ARRAY || code === OPEN_OBJECT) {
      level++
      if (level > depth) return false
    }
  }
  return true
}

/** A quote is escaped if an odd number of backslashes precedes it. An unclosed string reaches to the end. */
function findClosingQuote(text: string, opening: number): number {
  for (let at = text.indexOf('"', opening + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let backslashes = 0
    while (text.charCodeAt(at - 1 - backslashes) === BACKSLASH) backslashes++
    if (backslashes % 2 === 0) return at
  }
  return text.length
}

export function isJsonObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Says whether JSON.parse would accept a text. It builds no values, and so needs no bounds: a level costs one byte. */
export function isJson(text: string): boolean {
  /** The closing bracket of each open level. */
  let closers = new Uint8Array(32)
  let level = 0
  for (let at = 0; at >= 0;) {
    at = skipBlanks(text, at)
    const code = text.charCodeAt(at)
    if (code === OPEN_ARRAY || code === OPEN_OBJECT) {
      if (level === closers.length) closers = doubled(closers)
      closers[level++] = code === OPEN_ARRAY ? CLOSE_ARRAY : CLOSE_OBJECT
      at = skipBlanks(text, at + 1)
      if (text.charCodeAt(at) !== closers[level - 1]) {
        if (code === OPEN_OBJECT) at = skipKey(text, at)
        continue
      }
    } else {
      at = code === QUOTE ? skipString(text, at) : skipMatch(SCALAR, text, at)
      if (at < 0) return false
      at = skipBlanks(text, at)
    }
    for (; level > 0 && text.charCodeAt(at) === closers[level - 1]; level--) at = skipBlanks(text, at + 1)
    if (level === 0) return at === text.length
    if (text.charCodeAt(at) !== COMMA) return false
    at = closers[level - 1] === CLOSE_OBJECT ? skipKey(text, skipBlanks(text, at + 1)) : at + 1
  }
  return false
}

function doubled(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const larger = new Uint8Array(2 * bytes.length)
  larger.set(bytes)
  return larger
}

function skipBlanks(text: string, start: number): number {
  for (let at = start; ; at++) {
    const code = text.charCodeAt(at)
    if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return at
  }
}

/** This and the following functions return the position after their token, or -1 if it is malformed. */
function skipKey(text: string, start: number): number {
  const end = text.charCodeAt(start) === QUOTE ? skipString(text, start) : -1
  if (end < 0) return -1
  const colon = skipBlanks(text, end)
  return text.charCodeAt(colon) === COLON ? colon + 1 : -1
}

function skipString(text: string, start: number): number {
  for (let at = start + 1; at >= 0 && at < text.length;) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) return at + 1
    if (code < 0x20) return -1
    at = code === BACKSLASH ? skipMatch(ESCAPE, text, at) : at + 1
  }
  return -1
}

function skipMatch(pattern: RegExp, text: string, start: number): number {
  pattern.lastIndex = start
  return pattern.test(text) ? pattern.lastIndex : -1
}
