/**
 * Validates and splits the protobuf frames (RPCs) of gossipsub before the library sees them, so that gossip-reader.ts
 * can process and charge each field separately. It also encodes the frames that this node writes itself.
 *
 * Fault: `decodeRpcLimits` bounds each list but not how often a field repeats, so one frame can make gossipsub create
 * millions of objects. It also drops a malformed frame without reporting who sent it.
 * Repair: a frame is checked and split into its fields before gossipsub gets them.
 * Test: gossip-frame.test.ts.
 */

import { RPC } from '@libp2p/gossipsub/message'
import { Uint8ArrayList } from 'uint8arraylist'
import { encodeVarint } from '../wire/chunks.ts'

const SUBSCRIPTION = 1
const MESSAGE = 2
const CONTROL = 3
/** Our own field, unused in gossipsub's specification. It carries the sender's newest ledger, its "tip". */
const TIP = 1000
/** The wire type of a length-delimited field. */
const BYTES = 2

/** An answer to IWANT has many messages in one frame, which gossipsub's encoder bounds at 4 MiB. */
export const MAX_FRAME_BYTES = 5 * 1024 * 1024
/** Bounds a subscription too. */
const MAX_CONTROL_BYTES = 384 * 1024
/** There are two topics, and a peer may repeat them. */
const MAX_SUBSCRIPTIONS = 16
/** An answer to IWANT may hold this many. */
const MAX_MESSAGES = 5000
/** Bounds all other fields, including those of later versions. */
const MAX_OTHERS = 16
/** gossipsub announces or requests at most 5000 ids of 20 bytes at a time, in one entry for each topic. */
const MAX_IDS = 5000
const MAX_ENTRIES = 4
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

/** One field of a frame. `rpc` is its encoding, which is a whole RPC by itself. */
export type FramePart = { rpc: Uint8Array } & (
  | { kind: 'message'; message: Partial<RPC.Message> }
  | { kind: 'tip'; tip: Uint8Array }
  | { kind: 'subscription' | 'control' | 'unknown' }
)

/** Returns at least one part. Throws for a malformed frame, and for a frame that no honest node sends. */
export function splitFrame(frame: Uint8Array): FramePart[] {
  const parts: FramePart[] = []
  const left = { message: MAX_MESSAGES, subscription: MAX_SUBSCRIPTIONS, control: 1, tip: 1, unknown: MAX_OTHERS }
  for (const fields = new FieldReader(frame); fields.hasMore();) {
    const start = fields.offset
    const number = fields.readNumber()
    const body = fields.readBody()
    const part = checkPart(number, body, frame.subarray(start, fields.offset))
    if (--left[part.kind] < 0) throw new Error(`it has too many ${part.kind} fields`)
    parts.push(part)
  }
  return parts.length > 0 ? parts : [{ kind: 'unknown', rpc: frame }]
}

function checkPart(number: number, body: Uint8Array, rpc: Uint8Array): FramePart {
  if (number === MESSAGE) return { kind: 'message', rpc, message: readMessage(body) }
  if (number === TIP) return { kind: 'tip', rpc, tip: body }
  if (number !== SUBSCRIPTION && number !== CONTROL) return { kind: 'unknown', rpc }
  if (body.byteLength > MAX_CONTROL_BYTES) throw new Error('a subscription or control field is too large')
  if (number === CONTROL) RPC.ControlMessage.decode(body, { limits: CONTROL_LIMITS })
  else RPC.SubOpts.decode(body)
  return { kind: number === CONTROL ? 'control' : 'subscription', rpc }
}

const utf8 = new TextDecoder('utf-8', { ignoreBOM: true })

function readMessage(bytes: Uint8Array): Partial<RPC.Message> {
  const message: Partial<RPC.Message> = {}
  for (const fields = new FieldReader(bytes); fields.hasMore();) {
    const number = fields.readNumber()
    const name = MESSAGE_FIELDS[number - 1]
    if (name === undefined || message[name] !== undefined) throw new Error(`a message has a field ${number} too many`)
    if (name === 'topic') message.topic = utf8.decode(fields.readBody())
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

  get offset(): number {
    return this.#at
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

/** Makes a frame of an encoded RPC. */
export function withLength(rpc: Uint8Array): Uint8ArrayList {
  return new Uint8ArrayList(Buffer.from(encodeVarint(rpc.byteLength)), rpc)
}

export function encodeSubscriptions(topics: readonly string[]): Uint8Array {
  return RPC.encode({ subscriptions: topics.map((topic) => ({ topic, subscribe: true })) })
}

export function encodeTip(tip: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.from([...encodeVarint(TIP * 8 + BYTES), ...encodeVarint(tip.byteLength)]), tip])
}
