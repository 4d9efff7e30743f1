// `npm run generate` makes this file from protocols/sync.proto.
import { MessageType } from '../protobuf/message-type.ts'
import { NO_BYTES } from '../protobuf/schema.ts'

export interface ProposalsRequest {
  hashes: Uint8Array[]
}

export const ProposalsRequest = new MessageType<ProposalsRequest>(() => ({ hashes: [] }), [
  [1, 'hashes', 'bytes', 'repeated']
])

export interface LedgersRequest {
  from: number
  count: number
}

export const LedgersRequest = new MessageType<LedgersRequest>(() => ({ from: 0, count: 0 }), [
  [1, 'from', 'uint64'],
  [2, 'count', 'uint32']
])

export interface OutputsRequest {
  seq: number
}

export const OutputsRequest = new MessageType<OutputsRequest>(() => ({ seq: 0 }), [
  [1, 'seq', 'uint64']
])

export interface OutputSignaturesRequest {
  validator: Uint8Array
  from: number
}

export const OutputSignaturesRequest = new MessageType<OutputSignaturesRequest>(() => ({ validator: NO_BYTES, from: 0 }), [
  [1, 'validator', 'bytes'],
  [2, 'from', 'uint64']
])

export interface OutputSignature {
  seq: number
  signature: Uint8Array
}

export const OutputSignature = new MessageType<OutputSignature>(() => ({ seq: 0, signature: NO_BYTES }), [
  [1, 'seq', 'uint64'],
  [2, 'signature', 'bytes']
])

export interface VotedUntil {
  seq: number
}

export const VotedUntil = new MessageType<VotedUntil>(() => ({ seq: 0 }), [
  [1, 'seq', 'uint64']
])

export interface StateChunkWant {
  path: string
  level: number
  index: number
  hash: Uint8Array
  bytes: number
}

export const StateChunkWant = new MessageType<StateChunkWant>(() => ({ path: '', level: 0, index: 0, hash: NO_BYTES, bytes: 0 }), [
  [1, 'path', 'string'],
  [2, 'level', 'uint32'],
  [3, 'index', 'uint32'],
  [4, 'hash', 'bytes'],
  [5, 'bytes', 'uint32']
])

export interface StateRequest {
  root: Uint8Array
  wants: StateChunkWant[]
}

export const StateRequest = new MessageType<StateRequest>(() => ({ root: NO_BYTES, wants: [] }), [
  [1, 'root', 'bytes'],
  [2, 'wants', StateChunkWant, 'repeated']
])

export interface StateChunk {
  present: boolean
  content: Uint8Array
}

export const StateChunk = new MessageType<StateChunk>(() => ({ present: false, content: NO_BYTES }), [
  [1, 'present', 'bool'],
  [2, 'content', 'bytes']
])

export interface StateChunks {
  chunks: StateChunk[]
}

export const StateChunks = new MessageType<StateChunks>(() => ({ chunks: [] }), [
  [1, 'chunks', StateChunk, 'repeated']
])

export interface TakenRequest {
  seq: number
  afterMs: number
}

export const TakenRequest = new MessageType<TakenRequest>(() => ({ seq: 0, afterMs: 0 }), [
  [1, 'seq', 'uint64'],
  [2, 'afterMs', 'uint64']
])

export interface LedgerRange {
  first: number
  last: number
}

export const LedgerRange = new MessageType<LedgerRange>(() => ({ first: 0, last: 0 }), [
  [1, 'first', 'uint64'],
  [2, 'last', 'uint64']
])

export interface Holdings {
  ledgers: LedgerRange[]
  holes: LedgerRange[]
  checkedUntil: number
  isPruning: boolean
  awaitedFrom?: number
  hasBackup?: boolean
}

export const Holdings = new MessageType<Holdings>(() => ({ ledgers: [], holes: [], checkedUntil: 0, isPruning: false }), [
  [1, 'ledgers', LedgerRange, 'repeated'],
  [2, 'holes', LedgerRange, 'repeated'],
  [3, 'checkedUntil', 'uint64'],
  [4, 'isPruning', 'bool'],
  [5, 'awaitedFrom', 'uint64', 'optional'],
  [6, 'hasBackup', 'bool', 'optional']
])

export interface HistoryRequest {
  last: number
  count: number
}

export const HistoryRequest = new MessageType<HistoryRequest>(() => ({ last: 0, count: 0 }), [
  [1, 'last', 'uint64'],
  [2, 'count', 'uint32']
])

export interface OldLedger {
  record: Uint8Array
  outputs: Uint8Array
}

export const OldLedger = new MessageType<OldLedger>(() => ({ record: NO_BYTES, outputs: NO_BYTES }), [
  [1, 'record', 'bytes'],
  [2, 'outputs', 'bytes']
])

export interface HistoryRun {
  base: Uint8Array
  ledgers: OldLedger[]
}

export const HistoryRun = new MessageType<HistoryRun>(() => ({ base: NO_BYTES, ledgers: [] }), [
  [1, 'base', 'bytes'],
  [2, 'ledgers', OldLedger, 'repeated']
])
