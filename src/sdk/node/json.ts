/** JSON would silently keep nothing of these, or make an object of numbers of them. */
const LOSSY = [Map, Set, WeakMap, WeakSet, RegExp, ArrayBuffer]

function refuseLossy(_: string, part: unknown): unknown {
  if (typeof part === 'number' && !Number.isFinite(part)) throw new RangeError(`JSON cannot hold ${part}`)
  if (part instanceof Promise) throw new TypeError('JSON cannot hold a Promise: await it first')
  if (LOSSY.some((kind) => part instanceof kind) || ArrayBuffer.isView(part)) {
    throw new TypeError(`JSON cannot hold a ${Object(part).constructor.name}: make an array, an object or text of it`)
  }
  return part
}

export function toJson(value: unknown): string {
  if (typeof value === 'function') throw new TypeError('JSON cannot hold a function: call it first')
  const text = JSON.stringify(value) ?? 'null'
  // The check is slow, so it runs only where such a value may have left its trace.
  if (/null|\{\}|\{"0":/.test(text)) JSON.stringify(value, refuseLossy)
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
