/** The bytes of a delivery, as the Standard Webhooks specification has them, and those of a reply. */
import { isUtf8 } from 'node:buffer'
import { createHmac } from 'node:crypto'
import { VERSION } from '../../base/util/package.ts'
import type { Webhook } from '../integrations/types.ts'
import { type Call, parseCall } from './api-call.ts'
import { targetOf } from './receiver.ts'
import { findLeak, SECRET_PREFIX } from './secrets.ts'
import { DeliveryError, type WebhookEvent, type WebhookResponse } from './types.ts'

/** The time tells ledgers of the same number apart, in another network or after a restore. An id must have no dot. */
export const eventIdOf = (seq: number, timeMs: number, index: number): string => `evt_${seq}_${timeMs}_${index}`

const around = (before: string, value: Buffer, after: string): Buffer =>
  Buffer.concat([Buffer.from(before), value, Buffer.from(after)])

function inEnvelope({ url, method }: Webhook, { topic, value, seq, index, timeMs }: WebhookEvent): Call {
  const head = `{"type":"${topic}","timestamp":"${new Date(timeMs).toISOString()}","data":`
  const content = { type: 'application/json', body: around(head, value, `,"seq":${seq},"index":${index}}`) }
  return { target: targetOf(url), ...(method !== 'GET' && { content }) }
}

/**
 * @param nowMs the time of this attempt, which receivers compare with their clock
 * @throws InvalidCall
 */
export function encodeDelivery(webhook: Webhook, event: WebhookEvent, nowMs: number) {
  const { api, secret, previous } = webhook
  const { target, content } = api ? parseCall(webhook, event.value) : inEnvelope(webhook, event)
  const body = content?.body ?? Buffer.alloc(0)
  const timestamp = String(Math.floor(nowMs / 1000))
  const signatures = [secret, ...(previous && nowMs < previous.untilMs ? [previous.secret] : [])].map((each) => {
    const key = Buffer.from(each.slice(SECRET_PREFIX.length), 'base64')
    return `v1,${createHmac('sha256', key).update(`${event.id}.${timestamp}.`).update(body).digest('base64')}`
  })
  const headers: Record<string, string> = {
    'user-agent': `hp-p2p/${VERSION}`,
    'accept-encoding': 'identity',
    ...(content && { 'content-type': content.type, 'content-length': String(body.length) }),
    ...webhook.headers,
    ...(api && { 'idempotency-key': event.id }),
    'webhook-id': event.id,
    'webhook-timestamp': timestamp,
    'webhook-signature': signatures.join(' ')
  }
  return { target, headers, body }
}

/** @throws DeliveryError if the response repeats a secret, as the echo of a request does */
export function encodeReply(webhook: Webhook, event: WebhookEvent, response: WebhookResponse): Buffer {
  const { id, topic, value, seq, timeMs } = event
  const rest = `,"seq":${seq},"timeMs":${timeMs},"status":${response.status},${encodeContent(webhook, response)}}`
  return around(`reply {"id":"${id}","topic":"${topic}","value":`, value, rest)
}

function encodeContent(webhook: Webhook, { status, body, omitted, error, effect }: WebhookResponse): string {
  if (error !== undefined) return `${effect ? `"effect":"${effect}",` : ''}"error":${JSON.stringify(error)}`
  if (omitted !== undefined) return `"omitted":"${omitted}"`
  const leaked = findLeak(webhook, body, status >= 400)
  if (leaked !== undefined)
    throw new DeliveryError('secret', `the response repeats ${leaked}, which must not reach the ledgers`)
  return isUtf8(body)
    ? `"body":${JSON.stringify(body.toString().replace(/^\uFEFF/, ''))}`
    : `"base64":"${body.toString('base64')}"`
}
