/**
 * Turns a subscription at the node's own event hub into an iterator. The hub writes its next chunk only when the last
 * one has been consumed, so a backlog stays in the ledger store and takes no memory.
 */
import { parseCursor } from '../../base/codec/events/cursor.ts'
import { parseJson } from '../../base/util/json.ts'
import type { EventService, Status, StreamFormat, Subscriber } from '../events/types.ts'
import { eventIdOf } from './messages.ts'
import type { WebhookEvent } from './types.ts'

export type Message = Status | { type: 'event'; event: WebhookEvent; cursor: string; isPublic: boolean }

/** A tilde marks a private event. */
const LINES: StreamFormat = {
  name: 'webhook',
  encode: (_type, _cursor, json, isPrivate) => `${isPrivate ? '~' : ''}${json}\n`
}
/** As events/chunks.ts writes an event. */
const EVENT =
  /^~?\{"type":"event","topic":"([^"]+)","value":(.*),"seq":(\d+),"index":(\d+),"timeMs":(\d+),"cursor":"(.+)"\}$/

/** @param line in latin1 */
function parseMessage(line: string): Message {
  const [, topic, value = '', ...rest] = EVENT.exec(line) ?? []
  if (topic === undefined) return parseJson(line) as Status
  const [seq = 0, index = 0, timeMs = 0] = rest.map(Number)
  const event = { id: eventIdOf(seq, timeMs, index), topic, value: Buffer.from(value, 'latin1'), seq, index, timeMs }
  return { type: 'event', event, cursor: rest[3] as string, isPublic: !line.startsWith('~') }
}

/** Ends after a refusal, or when the signal is aborted. */
export async function* follow(
  events: Pick<EventService, 'subscribe'>,
  { cursor, ...choice }: Pick<Subscriber, 'user' | 'patterns' | 'onOpen'> & { cursor: string },
  signal: AbortSignal
): AsyncGenerator<Message> {
  const ending = new AbortController()
  const chunks: { text: string; sent?: () => void }[] = []
  let wake = (): void => {}
  const add = (text: string, sent?: () => void): void => {
    chunks.push({ text, ...(sent && { sent }) })
    wake()
  }
  const abort = (): void => wake()
  const refuse: Subscriber['refuse'] = (refusal) => add(JSON.stringify({ type: 'refused', ...refusal }))
  signal.addEventListener('abort', abort)
  try {
    const refusal = events.subscribe({
      ...choice,
      address: 'webhooks',
      isOwn: true,
      isIntegration: true,
      cursor: parseCursor(cursor),
      format: LINES,
      signal: ending.signal,
      write: (bytes, sent) => add(bytes.toString('latin1', 0, bytes.length - 1), sent),
      refuse
    })
    if (refusal !== null) refuse(refusal)
    while (!signal.aborted) {
      const chunk = chunks.shift()
      if (chunk === undefined) await new Promise<void>((resolve) => (wake = resolve))
      else {
        for (const line of chunk.text.split('\n')) if (!signal.aborted) yield parseMessage(line)
        if (chunk.sent === undefined) return
        chunk.sent()
      }
    }
  } finally {
    signal.removeEventListener('abort', abort)
    ending.abort()
  }
}
