/** The layout of our messages inside gossipsub's data field. */
import { randomInt } from 'node:crypto'
import type { ScoreRule } from '../scores.js'
import type { Topic } from '../types.js'
import type { Rpc } from './gossipsub.js'

/** Tag and nonce before the content. */
export const HEADER_BYTES = 5
export const TOPIC_TAGS: Record<Topic, number> = { consensus: 1, npl: 2 }
export const TOPICS = Object.keys(TOPIC_TAGS) as Topic[]
export const MAX_CONTENT_BYTES = 4 * 1024 * 1024 - 1024

/** `resend` sets a random nonce, so that receivers do not drop the message as a duplicate. */
export function encodeMessage(topic: Topic, content: Uint8Array, resend: boolean): Uint8Array {
  const data = Buffer.allocUnsafe(HEADER_BYTES + content.byteLength)
  data[0] = TOPIC_TAGS[topic]
  data.writeUInt32BE(resend ? randomInt(1, 2 ** 32) : 0, 1)
  data.set(content, HEADER_BYTES)
  return data
}

/** Returns the problem of an invalid message, or null. `topics` holds gossipsub's topic names. */
export function findProblem(
  messages: Rpc['messages'],
  topics: readonly string[],
  maxContentBytes: number
): { rule: ScoreRule; detail: string } | null {
  for (const { topic, data, from, signature, seqno, key } of messages) {
    const isKnown = topic !== undefined && topics.includes(topic)
    const isSigned = from !== undefined || signature !== undefined || seqno !== undefined || key !== undefined
    if (!isKnown || isSigned || data === undefined || data.byteLength < HEADER_BYTES) {
      return { rule: 'garbage', detail: 'a gossip message is not of our form' }
    }
    if (data.byteLength - HEADER_BYTES > maxContentBytes) {
      return { rule: 'oversized-message', detail: `${data.byteLength} bytes of gossip` }
    }
  }
  return null
}
