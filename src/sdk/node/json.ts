export function toJson(value: unknown): string {
  const text = JSON.stringify(value) ?? 'null'
  // NaN and Infinity would silently become null. The check is slow, so it runs only where a null was written.
  if (text.includes('null')) {
    JSON.stringify(value, (_, part) => {
      if (typeof part === 'number' && !Number.isFinite(part)) throw new RangeError(`JSON cannot hold ${part}`)
      return part
    })
  }
  return text
}

export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Runtimes give up on deep JSON at different depths, so a user could otherwise make the nodes' results differ. */
const JSON_DEPTH_MAX = 128

export function isTooDeep(json: string): boolean {
  for (let at = 0, depth = 0, isQuoted = false; at < json.length; at++) {
    const character = json.charAt(at)
    if (character === '\\') at++
    else if (character === '"') isQuoted = !isQuoted
    else if (!isQuoted && ']}'.includes(character)) depth--
    else if (!isQuoted && '[{'.includes(character) && ++depth > JSON_DEPTH_MAX) return true
  }
  return false
}
