/**
 * Encodes and hashes the records of the deduplication log, which lists the batches of requests that each ledger has
 * included, so that none runs twice. On the wire they are called taken records. See protocols/requests.md.
 */
import { toHex } from '../crypto/hex.ts'
import { taggedHash } from '../crypto/index.ts'
import type { DedupLink, DedupRecord } from '../model/index.ts'
import { bytesToHex, CodecError, decodeCanonical, HASH_BYTES, hexToBytes } from './canonical.ts'
import { LIMITS } from './limits.ts'
import * as pb from './pb/ledger.ts'

const HASH_DOMAIN = 'hp-p2p/taken/1'

/** The ids of a ledger's inputs, a link and two numbers. */
export const DEDUP_RECORD_BYTES = LIMITS.inputsPerLedger * HASH_BYTES + 128

export function toPbDedupLink(link: DedupLink | undefined): pb.TakenLink | undefined {
  return link && { hash: hexToBytes(link.hash, HASH_BYTES, 'link to taken batches'), untilMs: link.untilMs }
}

/** @throws CodecError */
export function fromPbDedupLink({ hash, untilMs }: pb.TakenLink): DedupLink {
  return { hash: bytesToHex(hash, HASH_BYTES, 'link to taken batches'), untilMs }
}

/** @throws CodecError */
export function encodeDedupRecord({ seq, untilMs, ids, before }: DedupRecord): Uint8Array {
  const joined = hexToBytes(ids.join(''), ids.length * HASH_BYTES, 'ids of taken batches')
  return pb.TakenRecord.encode({ seq, untilMs, ids: joined, before: toPbDedupLink(before) })
}

/** @throws CodecError */
export function decodeDedupRecord(bytes: Uint8Array): DedupRecord {
  const name = 'record of taken batches'
  const { seq, untilMs, ids, before } = decodeCanonical(pb.TakenRecord, bytes, { maxBytes: DEDUP_RECORD_BYTES, name })
  if (ids.length === 0 || ids.length % HASH_BYTES !== 0) {
    throw new CodecError('malformed', `${name}: ${ids.length} bytes of ids`)
  }
  const idAt = (index: number): string => toHex(ids.subarray(index * HASH_BYTES, (index + 1) * HASH_BYTES))
  const list = Array.from({ length: ids.length / HASH_BYTES }, (_, index) => idAt(index))
  return { seq, untilMs, ids: list, ...(before && { before: fromPbDedupLink(before) }) }
}

/** @throws CodecError */
export function dedupLinkOf(record: DedupRecord): DedupLink {
  return { hash: taggedHash(HASH_DOMAIN, encodeDedupRecord(record)), untilMs: record.untilMs }
}
