/** Checks on JSON text that every contract library applies alike, so that no input is valid in only some runtimes. */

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

/** Python refuses longer integers, and the time to parse one grows faster than its length. */
const DIGITS_MAX = 4300

/** True for an integer of too many digits, or for another number that would be read as infinity. */
export function hasHugeNumber(json: string): boolean {
  if (!/\d[eE]\+?\d{3}|(?<!\d)\d{200}/.test(json)) return false
  let isQuoted = false
  // Escapes and quotes tell whether digits are inside a string.
  for (const [token] of json.matchAll(/\\.|"|\d[\d.eE+-]*/g)) {
    if (token === '"') isQuoted = !isQuoted
    else if (isQuoted) continue
    else if (/^\d+$/.test(token) ? token.length > DIGITS_MAX : Number(token) === Number.POSITIVE_INFINITY) return true
  }
  return false
}
