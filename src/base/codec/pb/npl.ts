// `npm run generate` makes this file from protocols/npl.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface NplMessage {
  networkId: Uint8Array
  seq: number
  lcl: Uint8Array
  ordinal: number
  data: Uint8Array
  end: boolean
}

export const NplMessage = new MessageType<NplMessage>(() => ({ networkId: NO_BYTES, seq: 0, lcl: NO_BYTES, ordinal: 0, data: NO_BYTES, end: false }), [
  [1, 'networkId', 'bytes'],
  [2, 'seq', 'uint64'],
  [3, 'lcl', 'bytes'],
  [4, 'ordinal', 'uint32'],
  [5, 'data', 'bytes'],
  [6, 'end', 'bool']
])
