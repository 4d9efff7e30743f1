/** Finds the waiting events that a change of a webhook would drop, so that its operator can be told first. */
import { covers } from '../../base/codec/events/topics.ts'
import type { EventService } from '../events/types.ts'
import type { WebhookSettings } from '../integrations/types.ts'
import { isCall } from './api-call.ts'
import type { Sender } from './sender.ts'
import { follow } from './stream.ts'
import type { WebhookEvent } from './types.ts'

/** A renewal waits for the count, and may be revoking a leaked token. */
const COUNT_MS = 2000

/** @param topic a topic or a pattern */
const isCovered = (patterns: string[], topic: string): boolean => patterns.some((pattern) => covers(pattern, topic))

/** False if the new settings deliver every event that the old ones do. */
export function mayDrop(before: WebhookSettings, after: WebhookSettings | undefined): boolean {
  if (after === undefined || !before.topics.every((pattern) => isCovered(after.topics, pattern))) return true
  const rulesOf = ({ api, method, url, headers }: WebhookSettings) =>
    `${api} ${method} ${headers['content-type']} ${[...new URL(url).searchParams.keys()]}`
  return after.api === true && rulesOf(before) !== rulesOf(after)
}

function delivers(settings: WebhookSettings | undefined, { topic, value }: WebhookEvent): boolean {
  return settings !== undefined && isCovered(settings.topics, topic) && (!settings.api || isCall(settings, value))
}

/** Returns null if not all waiting events can be read now. */
export async function countDropped(
  events: Pick<EventService, 'subscribe'>,
  { integration: { publicKey, webhook }, progress }: Sender,
  after: WebhookSettings | undefined
): Promise<number | null> {
  const choice = { user: publicKey, patterns: webhook.topics, cursor: progress.cursor }
  const ending = new AbortController()
  setTimeout(() => ending.abort(), COUNT_MS).unref()
  let count = 0
  for await (const message of follow(events, choice, ending.signal)) {
    if (message.type === 'gap') break
    if (message.type === 'progress' && message.isLive) return count
    if (message.type === 'event' && !delivers(after, message.event)) count++
  }
  return null
}
