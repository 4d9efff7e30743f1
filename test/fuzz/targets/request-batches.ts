import {
  CodecError,
  decodeDedupRecord,
  decodeInputList,
  decodeRequestBatch,
  encodeDedupRecord,
  encodeInputList,
  encodeRequestBatch
} from '../../../src/base/codec/index.ts'
import { target } from '../engine/target.ts'
import { canonical, utf8 } from './shared.ts'

const errors = [CodecError]
const HASH = 'ab'.repeat(32)
const HEAD = { networkId: HASH, expiryMs: 1_700_000_000_000, nonce: new Uint8Array(16) }
const FRAMED = encodeRequestBatch({ ...HEAD, isRaw: false, messages: [utf8('add 1'), utf8(''), utf8('get')] })
const RECORD = { seq: 7, untilMs: HEAD.expiryMs, ids: [HASH, 'cd'.repeat(32)] }

export const requestBatchTargets = [
  target('request-batch', 'a batch of requests is refused or canonical', () => ({
    shape: 'bytes',
    errors,
    seeds: [FRAMED, encodeRequestBatch({ ...HEAD, isRaw: true, messages: [utf8('add 1')] })],
    run: canonical(decodeRequestBatch, encodeRequestBatch)
  })),
  target('batch-list', "a proposal's inputs without a list of users are refused or canonical", () => ({
    shape: 'protobuf',
    errors,
    seeds: [
      encodeInputList([{ user: 0, ordinal: 0, content: FRAMED, signature: Buffer.alloc(64), key: Buffer.alloc(32) }])
    ],
    run: canonical((bytes) => decodeInputList(bytes, 0), encodeInputList)
  })),
  target('taken-record', 'a record of taken batches is refused or canonical', () => ({
    shape: 'protobuf',
    errors,
    seeds: [encodeDedupRecord(RECORD), encodeDedupRecord({ ...RECORD, before: { hash: HASH, untilMs: 5 } })],
    run: canonical(decodeDedupRecord, encodeDedupRecord)
  }))
]
