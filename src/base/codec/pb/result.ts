// `npm run generate` makes this file from protocols/result.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface ResultRequest {
  seq: number
  item: string
  block?: number
}

export const ResultRequest = new MessageType<ResultRequest>(() => ({ seq: 0, item: '' }), [
  [1, 'seq', 'uint64'],
  [2, 'item', 'string'],
  [3, 'block', 'uint32', 'optional']
])

export interface ResultChange {
  item: string
  digest: Uint8Array
}

export const ResultChange = new MessageType<ResultChange>(() => ({ item: '', digest: NO_BYTES }), [
  [1, 'item', 'string'],
  [2, 'digest', 'bytes']
])

export interface ResultSummary {
  failure?: string
  changes: ResultChange[]
}

export const ResultSummary = new MessageType<ResultSummary>(() => ({ changes: [] }), [
  [1, 'failure', 'string', 'optional'],
  [2, 'changes', ResultChange, 'repeated']
])

export interface ResultItem {
  kind: number
  blocks: Uint8Array[]
}

export const ResultItem = new MessageType<ResultItem>(() => ({ kind: 0, blocks: [] }), [
  [1, 'kind', 'uint32'],
  [2, 'blocks', 'bytes', 'repeated']
])

export interface ResultBlock {
  content?: Uint8Array
}

export const ResultBlock = new MessageType<ResultBlock>(() => ({  }), [
  [1, 'content', 'bytes', 'optional']
])
