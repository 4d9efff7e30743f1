/**
 * Checks an integration as the operator gives it, and as its file holds it. No error quotes a URL or a header's value,
 * because either may be a secret.
 */

import * as v from 'valibot'
import { checkPatterns } from '../../base/codec/events/topics.ts'
import { createKeyPair } from '../../base/crypto/index.ts'
import { isJsonObject, tryParseJson } from '../../base/util/json.ts'
import { ATTEMPTS_MAX, type Integration, WEBHOOK_METHODS, type WebhookSettings } from './types.ts'

/** The operator's mistake. Its message says what to do. */
export class IntegrationError extends Error {}

const NAME = /^[a-z0-9][\w.-]{0,63}$/i
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]{1,100}$/
const HEADER_VALUE = /^[\t\x20-\x7e]{1,8192}$/
/** These frame the message or carry its signature. */
const OWN_HEADERS =
  /^(host|connection|content-length|content-encoding|transfer-encoding|keep-alive|upgrade|expect|te|trailer|webhook-(id|timestamp|signature))$/
const HEADERS_MAX = 32
const URL_LENGTH_MAX = 8192
const HEX_32 = /^[0-9a-f]{64}$/
const SECRET = /^whsec_[A-Za-z0-9+/]{32,}={0,2}$/
/** Release 0.8 wrote none of these fields. */
const NEWER_FIELDS = v.object({
  convertsLatin1: v.optional(v.boolean()),
  changedMs: v.optional(v.number()),
  renewedMs: v.optional(v.number()),
  isHeld: v.optional(v.literal(true)),
  nodes: v.optional(
    v.pipe(
      v.array(v.pipe(v.string(), v.regex(HEX_32))),
      v.length(2),
      v.check(([one, other]) => one !== other)
    )
  )
})
const ATTEMPTS = v.nullish(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(ATTEMPTS_MAX)))
const PREVIOUS = v.optional(v.object({ secret: v.pipe(v.string(), v.regex(SECRET)), untilMs: v.number() }))

const matches = (value: unknown, form: RegExp): value is string => typeof value === 'string' && form.test(value)

/** @throws IntegrationError */
export function checkName(name: unknown): string {
  if (matches(name, NAME)) return name
  throw new IntegrationError(
    "An integration's name has up to 64 letters, digits, dots, dashes and underscores, and begins with a letter or digit."
  )
}

/** With `dropHeaders`, a renewal keeps none of the stored headers. */
export type GivenWebhook = { [Key in keyof WebhookSettings | 'dropHeaders']?: unknown }

/** Fills in the defaults. @throws IntegrationError */
export function parseWebhook(given: GivenWebhook): WebhookSettings {
  const { topics, method = 'POST', headers = {}, reply = false, api = false, maxAttempts } = given
  const url = parseUrl(given.url)
  const problem = checkPatterns(topics)
  if (problem !== null) throw new IntegrationError(`A webhook needs --topic, such as --topic 'orders/*': ${problem}.`)
  const known = WEBHOOK_METHODS.find((each) => typeof method === 'string' && each === method.toUpperCase())
  if (known === undefined) throw new IntegrationError(`--method must be one of ${WEBHOOK_METHODS.join(', ')}.`)
  if (typeof reply !== 'boolean' || typeof api !== 'boolean')
    throw new IntegrationError('"reply" and "api" must be true or false.')
  const checked = parseHeaders(headers)
  if (api && 'idempotency-key' in checked)
    throw new IntegrationError('With --api, the node sets the header idempotency-key itself: leave it out.')
  if (!v.is(ATTEMPTS, maxAttempts))
    throw new IntegrationError(`--max-attempts must be a whole number from 1 to ${ATTEMPTS_MAX}.`)
  if (maxAttempts && !api)
    throw new IntegrationError('--max-attempts needs --api. `integration edit --no-max-attempts` removes a stored one.')
  const ofApi = api && { api, ...(maxAttempts && { maxAttempts }) }
  return { url, topics: [...new Set(topics as string[])], method: known, headers: checked, reply, ...ofApi }
}

function parseUrl(text: unknown): string {
  if (text === undefined)
    throw new IntegrationError('--topic, --method, --header, --max-attempts, --api and --reply need --webhook URL.')
  const isUrl = matches(text, /^\S+$/) && text.length <= URL_LENGTH_MAX && URL.canParse(text)
  const url = isUrl ? new URL(text) : null
  if (url === null || !['http:', 'https:'].includes(url.protocol))
    throw new IntegrationError('--webhook must be a URL that begins with https:// or http://, and has no spaces.')
  if (url.username !== '' || url.password !== '')
    throw new IntegrationError('--webhook must name no user or password: send them in a --header "Authorization".')
  url.hash = ''
  return url.href
}

/** @throws IntegrationError */
export function parseHeaders(headers: unknown): Record<string, string> {
  if (!isJsonObject(headers) || Object.keys(headers).length > HEADERS_MAX)
    throw new IntegrationError(`A webhook may have up to ${HEADERS_MAX} headers.`)
  const checked = Object.entries(headers).map(([given, value]) => {
    const name = given.toLowerCase()
    if (!HEADER_NAME.test(name)) throw new IntegrationError('A header must have the form "Name: value".')
    if (OWN_HEADERS.test(name)) throw new IntegrationError(`The node sets the header ${name} itself: leave it out.`)
    if (!matches(value, HEADER_VALUE))
      throw new IntegrationError(`The header ${name} needs a value of 1 to 8,192 printable ASCII characters.`)
    return [name, value] as const
  })
  return Object.fromEntries(checked)
}

/** Reads the store's file, or an export. @throws IntegrationError */
export function parseRecords(text: string): Integration[] {
  // The parser's error would quote the file.
  const parsed = tryParseJson(text.replace(/^\uFEFF/, ''), { structure: 1024 * 1024, depth: 8 })
  if (!isJsonObject(parsed) || !Array.isArray(parsed.integrations))
    throw new IntegrationError('it is not JSON with "integrations"')
  const all = parsed.integrations.map(parseRecord)
  for (const field of ['name', 'publicKey', 'tokenHash'] as const)
    if (new Set(all.map((each) => each[field])).size < all.length)
      throw new IntegrationError(`two integrations have the same "${field}"`)
  return all
}

function parseRecord(record: unknown, index: number): Integration {
  const damaged = new IntegrationError(`integration ${index + 1} is damaged`)
  if (!isJsonObject(record)) throw damaged
  const { name, seed, addedMs } = record
  const tokenHash = (record.isHeld === true && record.heldTokenHash) || record.tokenHash
  // Releases 0.9 to 0.12 stored a webhook with `api` under this name.
  const webhook = record.apiWebhook ?? record.webhook
  if (!matches(seed, HEX_32) || !matches(tokenHash, HEX_32) || typeof addedMs !== 'number') throw damaged
  const { publicKey } = createKeyPair(Buffer.from(seed, 'hex'))
  const newer = v.safeParse(NEWER_FIELDS, record)
  if (publicKey !== record.publicKey || !newer.success) throw damaged
  const user = { name: checkName(name), publicKey, seed, tokenHash, addedMs, ...newer.output }
  if (webhook === undefined) return user
  if (!isJsonObject(webhook)) throw damaged
  const { secret, afterSeq, previous } = webhook
  if (!matches(secret, SECRET) || !v.is(PREVIOUS, previous) || !Number.isSafeInteger(afterSeq)) throw damaged
  if (!v.is(v.optional(v.number()), webhook.addedMs)) throw damaged
  const start = { afterSeq: afterSeq as number, addedMs: webhook.addedMs }
  return {
    ...user,
    webhook: { ...parseWebhook(webhook), secret, ...start, ...(previous && { previous }) }
  }
}
