/**
 * Turns an event into a call of an outside API, for a webhook with `--api`. The event's value is
 * `{ path, query, json | form, context }`, and every field is optional.
 *
 * The call carries the firm's API key, while the value comes from the network's program and often from its users.
 * Invariant: the call goes to the operator's origin, at or below the operator's path, with the operator's method,
 * headers and query parameters. So no text of the event is ever parsed as a URL. It is percent-encoded and appended.
 * Proxies and servers may decode a path before they route it, so a segment must be harmless in its decoded form too.
 */

import { isJsonObject, tryParseJson } from '../../base/util/json.ts'
import { orElse } from '../../base/util/thrown.ts'
import type { WebhookSettings } from '../integrations/types.ts'

/** The event describes no valid call. The message goes into a reply, so it quotes nothing of the operator's URL. */
export class InvalidCall extends Error {}

export interface Call {
  /** The path and the query. */
  target: string
  content?: { type: string; body: Buffer }
}

const FIELDS = ['path', 'query', 'json', 'form', 'context']
const BOUNDS = { structure: 256 * 1024, depth: 64 }
/** Common servers take a request line of 8 KiB. */
const TARGET_LENGTH_MAX = 8000
/** Nested fields repeat their parents' names, so a small event could otherwise make a huge form. */
const FORM_LENGTH_MAX = 1024 * 1024
/** The strings, numbers and punctuation of valid JSON. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|[{}[\],:]/g
/** Separators, escapes, control characters, and whatever a server may trim to `..`, `.` or nothing. */
const UNSAFE_SEGMENT = /[/\\%?#;\p{Cc}\p{Cs}]|^[.+\s\p{Cf}]*$/u
/** Routes such as `values:append` and `@me` match only the unescaped character. */
const PLAIN_IN_PATH = /%(3A|40|2C|3D|24)/g
/** Web frameworks and API gateways take parameters of these names for the method, or for headers. */
const OVERRIDES = /^(_method|_httpmethod|x-(http-)?method(-override)?|\$(httpmethod|httpheaders|ct|userproject))$/

/** @throws InvalidCall */
export function parseCall(
  { url, method, headers }: Pick<WebhookSettings, 'url' | 'method' | 'headers'>,
  value: Buffer
): Call {
  const text = value.toString()
  // Numbers are read as strings, because parsing would round large ones.
  const quoted = text.replace(TOKEN, (token) => (/^[-\d]/.test(token) ? `"${token}"` : token))
  const fields = tryParseJson(quoted, BOUNDS)
  if (!isJsonObject(fields) || Object.keys(fields).some((name) => !FIELDS.includes(name)))
    throw new InvalidCall(`the event's value must be an object with no other fields than ${FIELDS.join(', ')}`)
  const { path, query, json, form } = fields
  if (json != null && form != null) throw new InvalidCall('a call has one body: give either "json" or "form"')
  if ((json ?? form) != null && method === 'GET') throw new InvalidCall('a GET has no body: use "query"')

  const base = new URL(url)
  const fixed = new Set([...base.searchParams.keys()].flatMap(readingsOf))
  const search = [base.search.slice(1), encodeFields('query', query ?? {}, fixed)].filter(Boolean).join('&')
  const target = appendPath(base.pathname, path ?? '') + (search && `?${search}`)
  if (target.length > TARGET_LENGTH_MAX)
    throw new InvalidCall(`the path and the query may have ${TARGET_LENGTH_MAX} characters`)

  const withBody = (type: string, body: string): Call => ({ target, content: { type, body: Buffer.from(body) } })
  if (form != null) return withBody('application/x-www-form-urlencoded', encodeFields('form', form, fixed))
  if (json == null) return { target }
  // Read as a form, any string in the JSON could add fields.
  if (/urlencoded|multipart/i.test(headers['content-type'] ?? ''))
    throw new InvalidCall(`the webhook's Content-Type is that of a form: use "form"`)
  if (isJsonObject(json)) checkNames('json', Object.keys(json), fixed)
  return withBody('application/json; charset=utf-8', sourceOf(text, 'json'))
}

export function isCall(settings: WebhookSettings, value: Buffer): boolean {
  return orElse(() => parseCall(settings, value), null) !== null
}

function appendPath(base: string, path: unknown): string {
  if (path === '') return base
  const isText = typeof path === 'string'
  const segments: unknown = isText ? path.replace(/^\/|\/$/g, '').split('/') : path
  if (!Array.isArray(segments)) throw new InvalidCall('"path" must be a string, or a list of its segments')
  if (segments.length === 0) return base
  return `${base.replace(/\/$/, '')}/${segments.map(encodeSegment).join('/')}${isText && path.endsWith('/') ? '/' : ''}`
}

function encodeSegment(segment: unknown): string {
  // Normalization turns the full-width forms of dots and slashes into ASCII, as some servers do.
  if (typeof segment !== 'string' || UNSAFE_SEGMENT.test(segment.normalize('NFKC')))
    throw new InvalidCall(
      'each segment of "path" must be a number, or text that is more than dots, without control characters and / \\ % ? # ;'
    )
  return encodeURIComponent(segment).replace(PLAIN_IN_PATH, decodeURIComponent)
}

/** Returns the parameters that servers may take a name for. Some read `A.B`, `[a_b]`, `a[b` or `a b[0]` as `a_b`. */
function readingsOf(name: string): string[] {
  const [whole = ''] = name.trimStart().split('\0', 1)
  const [root = ''] = whole.replace(/^[\s[\]]+/, '').split(/[[\]]/, 1)
  return [whole, root].map((each) => each.toLowerCase().replace(/[ .[]/g, '_'))
}

/** Many servers merge the query with the body, so the body's names are checked too. */
function checkNames(part: string, names: string[], fixed: ReadonlySet<string>): void {
  for (const name of names.flatMap(readingsOf))
    if (fixed.has(name) || OVERRIDES.test(name))
      throw new InvalidCall(`"${part}" must not override the method, or a parameter of the webhook's URL`)
}

/** An object becomes `a[b]=1`, a list of values `a=1&a=2`, and a list of objects `a[0][b]=1`. Null is left out. */
function encodeFields(part: string, fields: unknown, fixed: ReadonlySet<string>): string {
  if (!isJsonObject(fields)) throw new InvalidCall(`"${part}" must be an object`)
  const pairs = new URLSearchParams()
  let length = 0
  const add = (name: string, value: unknown): void => {
    length += name.length
    if (length > FORM_LENGTH_MAX) throw new InvalidCall(`the names in "${part}" have more than 1 MiB together`)
    if (typeof value !== 'object') pairs.append(name, String(value))
    else
      for (const [key, each] of Object.entries(value ?? {}))
        add(Array.isArray(value) && typeof each !== 'object' ? name : `${name}[${key}]`, each)
  }
  for (const [name, value] of Object.entries(fields)) add(name, value)
  // Nesting makes new names: `{'': {_method: 1}}` gives `[_method]`.
  checkNames(part, [...pairs.keys()], fixed)
  return pairs.toString()
}

/** Returns the source text of a member of a JSON object. Of several with that name, the last counts, as in `JSON.parse`. */
function sourceOf(text: string, member: string): string {
  let [depth, start, previous, found] = [0, -1, '', '']
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    if (depth === 1 && token === ':') start = tryParseJson(previous) === member ? index + 1 : -1
    if (depth === 1 && start >= 0 && (token === ',' || token === '}')) found = text.slice(start, index)
    if (token === '{' || token === '[') depth++
    if (token === '}' || token === ']') depth--
    previous = token
  }
  return found.trim()
}
