// `npm run generate` makes this file from protocols/forward.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface ForwardRequest {
  forward: Uint8Array
  hash: Uint8Array
  bytes: number
}

export const ForwardRequest = new MessageType<ForwardRequest>(() => ({ forward: NO_BYTES, hash: NO_BYTES, bytes: 0 }), [
  [1, 'forward', 'bytes'],
  [2, 'hash', 'bytes'],
  [3, 'bytes', 'uint32']
])

export interface ForwardAnswer {
  verdict: number
  reason: string
}

export const ForwardAnswer = new MessageType<ForwardAnswer>(() => ({ verdict: 0, reason: '' }), [
  [1, 'verdict', 'uint32'],
  [2, 'reason', 'string']
])

export interface ForwardFetch {
  hash: Uint8Array
}

export const ForwardFetch = new MessageType<ForwardFetch>(() => ({ hash: NO_BYTES }), [
  [1, 'hash', 'bytes']
])
