/**
 * The layout of our messages inside gossipsub's data field: a byte for the topic, a nonce of four bytes, and the
 * content. A message's id is the hash of those bytes, so equal content is deduplicated unless the nonce differs.
 */

import { randomInt } from 'node:crypto'
import type { RPC } from '@libp2p/gossipsub/message'
import { blake3Hex } from '../../base/crypto/index.ts'
import type { ScoreRule } from '../scores.ts'
import type { Topic } from '../types.ts'

/** Tag and nonce before the content. */
export const HEADER_BYTES = 5
const TOPIC_TAGS: Record<Topic, number> = { consensus: 1, npl: 2 }
export const TOPICS = Object.keys(TOPIC_TAGS) as Topic[]
export const MAX_CONTENT_BYTES = 4 * 1024 * 1024 - 1024
const MESSAGE_ID_BYTES = 20

/** `resend` sets a random nonce, so that receivers do not drop the message as a duplicate. */
export function encodeMessage(topic: Topic, content: Uint8Array, resend: boolean): Uint8Array {
  const data = Buffer.allocUnsafe(HEADER_BYTES + content.byteLength)
  data[0] = TOPIC_TAGS[topic]
  data.writeUInt32BE(resend ? randomInt(1, 2 ** 32) : 0, 1)
  data.set(content, HEADER_BYTES)
  return data
}

export function messageIdOf(data: Uint8Array): Uint8Array {
  return Buffer.from(blake3Hex(data).slice(0, 2 * MESSAGE_ID_BYTES), 'hex')
}

/**
 * Returns the problem of an invalid message, or null. `topics` holds gossipsub's topic names.
 * A topic validator would come too late: gossipsub has then noted the id, and would drop a valid copy as a duplicate.
 */
export function checkMessage(
  { topic, data, from, signature, seqno, key }: Partial<RPC.Message>,
  topics: Record<Topic, string>,
  maxContentBytes: number
): { rule: ScoreRule; detail: string } | null {
  const known = TOPICS.find((each) => topics[each] === topic)
  const isSigned = from !== undefined || signature !== undefined || seqno !== undefined || key !== undefined
  if (known === undefined || isSigned || data === undefined || data.byteLength < HEADER_BYTES) {
    return { rule: 'garbage', detail: 'a gossip message is malformed' }
  }
  if (data.byteLength - HEADER_BYTES > maxContentBytes) {
    return { rule: 'oversized-message', detail: `${data.byteLength} bytes of gossip` }
  }
  return data[0] === TOPIC_TAGS[known] ? null : { rule: 'garbage', detail: 'a gossip message is on the wrong topic' }
}
