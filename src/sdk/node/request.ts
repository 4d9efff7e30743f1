/** Builds the `Request` object that a handler gets, and refuses messages that would be misread as text or JSON. */
import { Refusal, type Request } from './api.ts'
import { loadBuiltin } from './builtins.ts'
import { parseRequest } from './exact-json.ts'
import { hasHugeNumber, isTooDeep } from './json.ts'

const { isUtf8 } = loadBuiltin('node:buffer')
const NOT_UTF8 = 'the message is not UTF-8'

function parseMessage(bytes: Buffer, text: string): unknown {
  // JSON in UTF-16 has zeros between its letters, and is often valid as UTF-8.
  if (!isUtf8(bytes) || bytes.subarray(0, 2).includes(0)) throw new Refusal(NOT_UTF8)
  if (isTooDeep(text)) throw new Refusal('the message is nested too deeply')
  if (hasHugeNumber(text)) throw new Refusal('the message has a number that is too large')
  try {
    return parseRequest(text.replace(/^\ufeff/, ''))
  } catch {
    throw new Refusal('the message is not JSON')
  }
}

/**
 * Returns the request, and a check for the end of its handler. `text` has U+FFFD for each byte that is not UTF-8, so a
 * handler that has looked at it and never at `bytes` has acted on other letters than the user sent.
 */
export function requestOf(user: string, payload: string | null, readOnly: boolean): [Request, () => void] {
  if (payload === null) throw new Refusal('malformed frame')
  const bytes = Buffer.from(payload, 'latin1')
  const text = bytes.toString()
  const request: Request = { user, bytes, text, json: <Value>() => parseMessage(bytes, text) as Value, readOnly }
  if (!text.includes('\ufffd') || isUtf8(bytes)) return [request, () => {}]
  const used = new Set<PropertyKey>()
  const get = (target: Request, name: PropertyKey): unknown => {
    used.add(name)
    return Reflect.get(target, name)
  }
  const checkUse = (): void => {
    if (used.has('text') && !used.has('bytes')) throw new Refusal(NOT_UTF8)
  }
  return [new Proxy(request, { get }), checkUse]
}
