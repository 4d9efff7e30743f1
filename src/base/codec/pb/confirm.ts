// `npm run generate` makes this file from protocols/confirm.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface ConfirmQuery {
  id: number
  question: Uint8Array
  signature: Uint8Array
  origin: number
  target: number
  holdMs: number
  gapEnd: number
  hashOnly: boolean
}

export const ConfirmQuery = new MessageType<ConfirmQuery>(() => ({ id: 0, question: NO_BYTES, signature: NO_BYTES, origin: 0, target: 0, holdMs: 0, gapEnd: 0, hashOnly: false }), [
  [1, 'id', 'uint32'],
  [2, 'question', 'bytes'],
  [3, 'signature', 'bytes'],
  [4, 'origin', 'uint32'],
  [5, 'target', 'uint64'],
  [6, 'holdMs', 'uint32'],
  [7, 'gapEnd', 'uint64'],
  [8, 'hashOnly', 'bool']
])

export interface ConfirmReply {
  id: number
  refusal: string
  cursor: string
  staleMs: number
  answerHash: Uint8Array
  signature: Uint8Array
  answer?: Uint8Array
  isGap: boolean
}

export const ConfirmReply = new MessageType<ConfirmReply>(() => ({ id: 0, refusal: '', cursor: '', staleMs: 0, answerHash: NO_BYTES, signature: NO_BYTES, isGap: false }), [
  [1, 'id', 'uint32'],
  [2, 'refusal', 'string'],
  [3, 'cursor', 'string'],
  [4, 'staleMs', 'uint64'],
  [5, 'answerHash', 'bytes'],
  [6, 'signature', 'bytes'],
  [7, 'answer', 'bytes', 'optional'],
  [8, 'isGap', 'bool']
])

export interface ConfirmBatch {
  queries: ConfirmQuery[]
  replies: ConfirmReply[]
}

export const ConfirmBatch = new MessageType<ConfirmBatch>(() => ({ queries: [], replies: [] }), [
  [1, 'queries', ConfirmQuery, 'repeated'],
  [2, 'replies', ConfirmReply, 'repeated']
])
