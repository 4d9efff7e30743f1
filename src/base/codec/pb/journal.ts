// `npm run generate` makes this file from protocols/journal.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface JournalOwner {
  version: number
  networkId: Uint8Array
  key: Uint8Array
  salt: Uint8Array
}

export const JournalOwner = new MessageType<JournalOwner>(() => ({ version: 0, networkId: NO_BYTES, key: NO_BYTES, salt: NO_BYTES }), [
  [1, 'version', 'uint32'],
  [2, 'networkId', 'bytes'],
  [3, 'key', 'bytes'],
  [4, 'salt', 'bytes']
])

export interface JournalVote {
  payload: Uint8Array
  signature: Uint8Array
  proposals: Uint8Array[]
}

export const JournalVote = new MessageType<JournalVote>(() => ({ payload: NO_BYTES, signature: NO_BYTES, proposals: [] }), [
  [1, 'payload', 'bytes'],
  [2, 'signature', 'bytes'],
  [3, 'proposals', 'bytes', 'repeated']
])

export interface JournalLock {
  seq: number
  round: number
  hash: Uint8Array
  proposals: Uint8Array[]
  prevotes: Uint8Array
}

export const JournalLock = new MessageType<JournalLock>(() => ({ seq: 0, round: 0, hash: NO_BYTES, proposals: [], prevotes: NO_BYTES }), [
  [1, 'seq', 'uint64'],
  [2, 'round', 'uint32'],
  [3, 'hash', 'bytes'],
  [4, 'proposals', 'bytes', 'repeated'],
  [5, 'prevotes', 'bytes']
])

export interface JournalExecution {
  record: Uint8Array
  outputs: Uint8Array
}

export const JournalExecution = new MessageType<JournalExecution>(() => ({ record: NO_BYTES, outputs: NO_BYTES }), [
  [1, 'record', 'bytes'],
  [2, 'outputs', 'bytes']
])

export interface JournalRecord {
  owner?: JournalOwner
  proposal?: Uint8Array
  content?: Uint8Array
  vote?: JournalVote
  lock?: JournalLock
  part?: Uint8Array
  attestation?: Uint8Array
  execution?: JournalExecution
}

export const JournalRecord = new MessageType<JournalRecord>(() => ({  }), [
  [1, 'owner', JournalOwner, 'oneof'],
  [2, 'proposal', 'bytes', 'oneof'],
  [3, 'content', 'bytes', 'oneof'],
  [4, 'vote', JournalVote, 'oneof'],
  [5, 'lock', JournalLock, 'oneof'],
  [6, 'part', 'bytes', 'oneof'],
  [7, 'attestation', 'bytes', 'oneof'],
  [8, 'execution', JournalExecution, 'oneof']
])
