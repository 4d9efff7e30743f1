/**
 * Escapes RS, LF and backslash in a frame's payload (protocols/messages.md). Every byte of an upload passes here, so the
 * loops take four bytes at once, and a payload without escapes is copied whole. Browsers load this file.
 */

export const START = 0x1e
export const END = 0x0a
const ESCAPE = 0x5c

/** The byte that follows the backslash in place of each special byte, and the opposite. All others have 0. */
const ESCAPED = new Uint8Array(256)
const UNESCAPED = new Uint8Array(256)
for (const [byte, letter] of [
  [START, 0x73],
  [END, 0x6e],
  [ESCAPE, ESCAPE]
] as const) {
  ESCAPED[byte] = letter
  UNESCAPED[letter] = byte
}

/** For a shorter payload, a view costs more than it saves. */
const WORDS_FROM_BYTES = 1024
/** How many of two bytes are special, by both as one number. */
const SPECIALS = new Uint8Array(65_536)
for (const special of [START, END, ESCAPE]) {
  for (let other = 0; other < 256; other++) {
    for (const pair of [256 * special + other, 256 * other + special]) SPECIALS[pair] = (SPECIALS[pair] as number) + 1
  }
}

const countSpecials = (word: number): number => (SPECIALS[word & 0xffff] as number) + (SPECIALS[word >>> 16] as number)
const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)

export function escapedLength(payload: Uint8Array): number {
  const { length } = payload
  let escapes = 0
  let at = 0
  if (length >= WORDS_FROM_BYTES) {
    const source = viewOf(payload)
    for (; at + 4 <= length; at += 4) escapes += countSpecials(source.getInt32(at, true))
  }
  for (; at < length; at++) if (ESCAPED[payload[at] as number] !== 0) escapes++
  return length + escapes
}

/** Writes the payload from `start` on, and returns where it ends. @param size its `escapedLength` */
export function writeEscaped(target: Uint8Array, start: number, payload: Uint8Array, size: number): number {
  if (size === payload.length) {
    target.set(payload, start)
    return start + size
  }
  const { length } = payload
  const views = length >= WORDS_FROM_BYTES ? { from: viewOf(payload), to: viewOf(target) } : null
  let end = start
  for (let at = 0; at < length; at++) {
    for (; views !== null && at + 4 < length; at += 4, end += 4) {
      const word = views.from.getInt32(at, true)
      if (countSpecials(word) > 0) break
      views.to.setInt32(end, word, true)
    }
    const byte = payload[at] as number
    const letter = ESCAPED[byte] as number
    if (letter !== 0) target[end++] = ESCAPE
    target[end++] = letter || byte
  }
  return end
}

/** Returns null for an unknown escape. A payload without escapes is not copied. */
export function removeEscapes(escaped: Uint8Array): Uint8Array | null {
  if (!escaped.includes(ESCAPE)) return escaped
  const { length } = escaped
  const payload = new Uint8Array(length)
  let end = 0
  for (let at = 0; at < length; at++) {
    let byte = escaped[at] as number
    if (byte === ESCAPE) {
      byte = UNESCAPED[escaped[++at] ?? 0] as number
      if (byte === 0) return null
    }
    payload[end++] = byte
  }
  return payload.subarray(0, end)
}
