/**
 * Escapes RS, LF and backslash in a frame's payload (protocols/messages.md). Every byte of an upload or a download
 * passes here, so the loops use a table, and a payload without escapes is copied whole. Browsers load this file.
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

export function escapedLength(payload: Uint8Array): number {
  const { length } = payload
  let escapes = 0
  for (let at = 0; at < length; at++) if (ESCAPED[payload[at] as number] !== 0) escapes++
  return length + escapes
}

/** Writes the payload from `start` on, and returns where it ends. @param size its `escapedLength` */
export function writeEscaped(target: Uint8Array, start: number, payload: Uint8Array, size: number): number {
  if (size === payload.length) {
    target.set(payload, start)
    return start + size
  }
  const { length } = payload
  let end = start
  for (let at = 0; at < length; at++) {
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
