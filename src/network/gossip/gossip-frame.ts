/**
 * Fault: gossipsub's decoder can be made to create an object for every two bytes: 500 MB and ten seconds for one frame.
 * Repair: this decoder bounds every part of a frame.
 * Test: gossip-frame.test.ts.
 */
import { RPC } from '@libp2p/gossipsub/message'
import { encodeVarint, endsWith } from '../wire/chunks.js'
import type { GossipMessage, Rpc } from './gossipsub.js'

const SUBSCRIPTION = 1
const MESSAGE = 2
const CONTROL = 3
/** Our own field, which gossipsub's specification leaves unused. */
const TIP = 1000
const MESSAGE_DATA = 2
const MESSAGE_TOPIC = 4
/** The wire type of a length-delimited field. */
const BYTES = 2

/** There are two topics, and a peer may repeat them. */
const MAX_SUBSCRIPTIONS = 16
/** An answer to IWANT may hold this many. */
const MAX_MESSAGES = 5000
/** Bounds all other fields, including those of later versions. */
const MAX_OTHERS = 16
/** gossipsub announces or requests at most 5000 ids of 20 bytes at a time, in one entry for each topic. */
const MAX_IDS = 5000
const MAX_ENTRIES = 4
const MAX_CONTROL_BYTES = 384 * 1024
const MAX_PEERS = 16
const CONTROL_LIMITS = {
  ihave: MAX_ENTRIES,
  ihave$: { messageIDs: MAX_IDS },
  iwant: MAX_ENTRIES,
  iwant$: { messageIDs: MAX_IDS },
  graft: MAX_ENTRIES,
  prune: MAX_ENTRIES,
  prune$: { peers: MAX_PEERS },
  idontwant: MAX_ENTRIES,
  idontwant$: { messageIDs: MAX_IDS }
}

/** In the order of their field numbers, which start at 1. */
const MESSAGE_FIELDS = ['from', 'data', 'seqno', 'topic', 'signature', 'key'] as const

/** Throws for a malformed frame, and for a frame that no honest node sends. */
export function decodeRpc(frame: Uint8Array): Rpc {
  const rpc: Rpc = { subscriptions: [], messages: [] }
  let others = 0
  for (const fields = new FieldReader(frame); fields.hasMore(); ) {
    const number = fields.readNumber()
    const body = fields.readBody()
    // Each part is decoded from its own slice, because gossipsub's decoder would read past the part's end.
    if (number === MESSAGE) rpc.messages.push(decodeMessage(body))
    else if (number === SUBSCRIPTION) rpc.subscriptions.push(RPC.SubOpts.decode(body))
    else others++
    if (rpc.messages.length > MAX_MESSAGES || rpc.subscriptions.length > MAX_SUBSCRIPTIONS || others > MAX_OTHERS) {
      throw new Error('it has too many parts')
    }
    if (number === TIP) rpc.tip = body
    if (number !== CONTROL) continue
    if (rpc.control !== undefined) throw new Error('it has control messages twice')
    if (body.byteLength > MAX_CONTROL_BYTES) throw new Error('its control messages are too large')
    rpc.control = { ...RPC.ControlMessage.decode(body, { limits: CONTROL_LIMITS }) }
  }
  return rpc
}

const utf8 = new TextDecoder('utf-8', { ignoreBOM: true })

/** Most messages have the topic of the message before. A topic beyond this length is not remembered. */
const TOPIC_BYTES = 128
let lastTopic = { bytes: new Uint8Array(0), name: '' }

function decodeTopic(bytes: Uint8Array): string {
  if (bytes.length === lastTopic.bytes.length && endsWith(bytes, lastTopic.bytes)) return lastTopic.name
  const name = utf8.decode(bytes)
  if (bytes.length <= TOPIC_BYTES) lastTopic = { bytes: new Uint8Array(bytes), name }
  return name
}

function decodeMessage(bytes: Uint8Array): Rpc['messages'][number] {
  const message: Rpc['messages'][number] = {}
  for (const fields = new FieldReader(bytes); fields.hasMore(); ) {
    const number = fields.readNumber()
    const name = MESSAGE_FIELDS[number - 1]
    if (name === undefined || message[name] !== undefined) throw new Error(`a message has a field ${number} too many`)
    if (name === 'topic') message.topic = decodeTopic(fields.readBody())
    else if (name === 'data') message.data = fields.readBody()
    else message[name] = fields.readBody()
  }
  return message
}

/** Every field of an RPC and of its messages is length-delimited. */
class FieldReader {
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  hasMore(): boolean {
    return this.#at < this.#bytes.length
  }

  readNumber(): number {
    const tag = this.#readVarint()
    if (tag % 8 !== BYTES) throw new Error('a field in it is of another kind')
    return Math.floor(tag / 8)
  }

  readBody(): Uint8Array {
    const length = this.#readVarint()
    if (length > this.#bytes.length - this.#at) throw new Error('it ends within a field')
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }

  #readVarint(): number {
    let value = 0
    for (let factor = 1; factor <= 2 ** 28; factor *= 128) {
      const byte = this.#bytes[this.#at++]
      if (byte === undefined) throw new Error('it ends within a field')
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
    throw new Error('a number in it is too large')
  }
}

function fieldHead(number: number, bodyBytes: number): number[] {
  return encodeVarint(number * 8 + BYTES).concat(encodeVarint(bodyBytes))
}

/** The bytes before the body in a frame whose RPC has a single field. */
function frameHead(number: number, bodyBytes: number): number[] {
  const head = fieldHead(number, bodyBytes)
  return encodeVarint(head.length + bodyBytes).concat(head)
}

/** Returns the length-prefixed RPC that gossipsub would send for the message. The topic must be ASCII. */
export function encodeMessageFrame({ topic, data }: GossipMessage): Uint8Array {
  const dataHead = fieldHead(MESSAGE_DATA, data.length)
  const topicHead = fieldHead(MESSAGE_TOPIC, topic.length)
  const restBytes = data.length + topicHead.length + topic.length
  const head = frameHead(MESSAGE, dataHead.length + restBytes).concat(dataHead)
  const frame = Buffer.allocUnsafe(head.length + restBytes)
  frame.set(head)
  frame.set(data, head.length)
  frame.set(topicHead, head.length + data.length)
  frame.write(topic, frame.length - topic.length, 'latin1')
  return frame
}

export function encodeTipFrame(tip: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.from(frameHead(TIP, tip.length)), tip])
}
