/**
 * The building block of the key-value store (tree.ts and state.ts): sorted lists of lines `<key>\t<value>`. A line
 * holds UTF-8 in a latin1 string, so that strings compare as bytes do. A stored key includes its final tab, which sorts
 * before every byte of a key.
 */

export const PLAIN = /^[ -~]*$/

export const toBytes = (text: string): string => (PLAIN.test(text) ? text : Buffer.from(text).toString('latin1'))
export const toText = (bytes: string): string => (PLAIN.test(bytes) ? bytes : Buffer.from(bytes, 'latin1').toString())

/** Null for bytes that are not UTF-8. */
export function toTextOrNull(bytes: string): string | null {
  const text = toText(bytes)
  return !text.includes('\ufffd') || toBytes(text) === bytes ? text : null
}

/** Control characters are escaped in a way that keeps the order of keys. */
export function storedKeyOf(bytes: string): string {
  if (PLAIN.test(bytes)) return `${bytes}\t`
  return `${bytes.replace(/[^ -\xff]/g, (control) => `\x1f${String.fromCharCode(control.charCodeAt(0) + 64)}`)}\t`
}

export function textOfKey(key: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: this is the escape character
  return toText(key.slice(0, -1).replace(/\x1f./g, (pair) => String.fromCharCode(pair.charCodeAt(1) - 64)))
}

export const keyOfLine = (line: string): string => line.slice(0, line.indexOf('\t') + 1)

/** The index of the first line that is not below `key`. */
export function bisect(lines: readonly string[], key: string, low = 0): number {
  for (let high = lines.length; low < high;) {
    const middle = (low + high) >>> 1
    if ((lines[middle] as string) < key) low = middle + 1
    else high = middle
  }
  return low
}

/** Each change replaces the line with its key, or is put in its place. */
export function merge(lines: readonly string[], changes: readonly string[]): string[] {
  const merged: string[] = []
  let from = 0
  for (const change of changes) {
    const key = keyOfLine(change)
    for (const to = bisect(lines, key, from); from < to; from++) merged.push(lines[from] as string)
    if (lines[from]?.startsWith(key)) from++
    merged.push(change)
  }
  return merged.concat(lines.slice(from))
}

/** The size of the lines in a file. */
export function bytesOf(lines: readonly string[]): number {
  let bytes = lines.length
  for (const line of lines) bytes += line.length
  return bytes
}
