/** The bytes of a delivery, as the Standard Webhooks specification has them, and those of a reply. */
import { isUtf8 } from 'node:buffer'
import { createHmac } from 'node:crypto'
import { VERSION } from '../../base/util/package.js'
import type { Webhook } from '../integrations/types.js'
import { DeliveryError, type WebhookEvent, type WebhookResponse } from './types.js'

const SECRET_PREFIX = 'whsec_'
/** The names of the headers and query parameters that carry credentials. */
const CREDENTIAL = /auth(?!or(?!i[sz]))|key(?!word)|token|secret|pass(?!enger)|cookie|^sig$|signature|app_?id/i
/** A shorter text could be in a response by chance. */
const SECRET_LENGTH_MIN = 8
/** No way of escaping changes letters and digits, and so many in a row give a secret away. */
const TELLING_PART = /[a-z0-9]{16,}/gi

/** The time tells ledgers of the same number apart, in another network or after a restore. An id must have no dot. */
export const eventIdOf = (seq: number, timeMs: number, index: number): string => `evt_${seq}_${timeMs}_${index}`

const around = (before: string, value: Buffer, after: string): Buffer =>
  Buffer.concat([Buffer.from(before), value, Buffer.from(after)])

/** @param nowMs the time of this attempt, which receivers compare with their clock */
export function encodeDelivery(webhook: Webhook, event: WebhookEvent, nowMs: number) {
  const { id, topic, value, seq, index, timeMs } = event
  const hasBody = webhook.method !== 'GET'
  const head = `{"type":"${topic}","timestamp":"${new Date(timeMs).toISOString()}","data":`
  const body = hasBody ? around(head, value, `,"seq":${seq},"index":${index}}`) : Buffer.alloc(0)
  const timestamp = String(Math.floor(nowMs / 1000))
  const key = Buffer.from(webhook.secret.slice(SECRET_PREFIX.length), 'base64')
  const signature = createHmac('sha256', key).update(`${id}.${timestamp}.`).update(body).digest('base64')
  const headers: Record<string, string> = {
    'user-agent': `hp-p2p/${VERSION}`,
    'accept-encoding': 'identity',
    ...(hasBody && { 'content-type': 'application/json', 'content-length': String(body.length) }),
    ...webhook.headers,
    'webhook-id': id,
    'webhook-timestamp': timestamp,
    'webhook-signature': `v1,${signature}`
  }
  return { headers, body }
}

/** @throws DeliveryError if the response repeats a secret, as the echo of a request does */
export function encodeReply(webhook: Webhook, event: WebhookEvent, { status, body }: WebhookResponse): Buffer {
  const leaked = secretsOf(webhook).find(({ secret }) => formsOf(secret).some((form) => body.includes(form)))
  if (leaked !== undefined)
    throw new DeliveryError('secret', `the response repeats ${leaked.name}, which must not reach the ledgers`)
  const { id, topic, value, seq, timeMs } = event
  const content = isUtf8(body)
    ? `"body":${JSON.stringify(body.toString().replace(/^\uFEFF/, ''))}`
    : `"base64":"${body.toString('base64')}"`
  const rest = `,"seq":${seq},"timeMs":${timeMs},"status":${status},${content}}`
  return around(`reply {"id":"${id}","topic":"${topic}","value":`, value, rest)
}

function secretsOf({ url, headers, secret }: Webhook): { name: string; secret: string }[] {
  const credentials = (kind: string, pairs: Iterable<[string, string]>) =>
    [...pairs]
      .filter(([name]) => CREDENTIAL.test(name))
      .flatMap(([name, value]) => secretsIn(name, value).map((secret) => ({ name: `the ${kind} ${name}`, secret })))
  return [
    { name: "the webhook's secret", secret: secret.slice(SECRET_PREFIX.length) },
    ...credentials('header', Object.entries(headers)),
    // A plus sign in a query may stand for itself or for a space.
    ...credentials('parameter', new URL(url).searchParams),
    ...credentials('parameter', new URL(url.replaceAll('+', '%2B')).searchParams)
  ].filter((each) => each.secret.length >= SECRET_LENGTH_MIN)
}

/** An echo may leave out the scheme of an Authorization header, decode Basic authentication, or show one cookie. */
function secretsIn(name: string, value: string): string[] {
  // Short cookies hold settings, such as a language, which a response may well repeat.
  if (name === 'cookie') return [value, ...(value.match(/(?<==)[^;]{16,}/g) ?? [])]
  const bare = value.replace(/^[a-z]+ +/i, '')
  if (!/^basic /i.test(value)) return [bare]
  const [user = '', ...rest] = Buffer.from(bare, 'base64').toString().split(':')
  const password = rest.join(':')
  // The user's name is the API key if the password is empty or a placeholder, such as X.
  return [bare, password.length > 1 ? password : user]
}

/** As it is, in a URL, in JSON that escapes slashes, and its longest part that survives any other escapes. */
function formsOf(secret: string): string[] {
  const parts = [...(secret.match(TELLING_PART) ?? [])].sort((a, b) => b.length - a.length)
  return [secret, encodeURIComponent(secret), secret.replaceAll('/', '\\/'), ...parts.slice(0, 1)]
}
