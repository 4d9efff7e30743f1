/**
 * The stored form of an execution record: how often this node has tried to execute a ledger, with what result, and
 * which users it has answered. executions.ts reads and writes these records.
 */

import { decodeConsensusConfig, encodeConsensusConfig, HASH_BYTES, KEY_BYTES } from '../../base/codec/index.ts'
import { CHECKSUM_BYTES, checksumOf } from '../../base/crypto/index.ts'
import type { ExecutionResult, Hash, PublicKey } from '../../base/model/index.ts'

export type RecordedResult = Omit<ExecutionResult, 'configHash'>

/** What became of one ledger on this node. The outputs are the record's body, under a key of their own. */
export interface ExecutionRecord {
  /** A ledger that all nodes have lost is replaced by another of the same number, which must not inherit the record. */
  ledgerHash: Hash
  /** Executions that began and never ended, because the node died meanwhile. */
  attempts: number
  /** Null until an execution has ended here, and for a ledger that was skipped by a fast-forward. */
  result: RecordedResult | null
  /** The users who were sent an output or a notice; null until the ledger is answered. */
  told: PublicKey[] | null
}

const STATUSES = [null, 'ok', 'failed', 'ok', 'ok'] as const
/** After this status, the roots are followed by a length of two bytes and the config that the contract asks for. */
const WITH_CONFIG = 3
/**
 * After this status, the roots are followed by the report's `fits` in four bytes. A restarted node proposes the recorded
 * result, and without reports a void ledger's inputs would not run again. A contract that asks for a config has no marks.
 */
const WITH_REPORT = 4
const FLAG_BYTES = 3

/** Layout: checksum of the rest, attempts, status, answered, ledger hash, both roots of a result, keys of the users. */
export function encodeExecutionRecord({ ledgerHash, attempts, result, told }: ExecutionRecord): Uint8Array {
  const config = result?.config && Buffer.from(encodeConsensusConfig(result.config))
  const request = config ? config.length.toString(16).padStart(4, '0') + config.toString('hex') : undefined
  const fits = result?.status === 'ok' ? result.report?.fits.toString(16).padStart(8, '0') : undefined
  const status = config ? WITH_CONFIG : fits ? WITH_REPORT : STATUSES.indexOf(result?.status ?? null)
  const flags = Buffer.of(attempts, status, Number(told !== null))
  const roots = result === null ? '' : result.stateRoot + result.outputsRoot
  const more = request ?? fits ?? ''
  const content = Buffer.concat([flags, Buffer.from(ledgerHash + roots + more + (told ?? []).join(''), 'hex')])
  return Buffer.concat([checksumOf(content), content])
}

/** @returns null for damaged bytes */
export function decodeExecutionRecord(bytes: Uint8Array): ExecutionRecord | null {
  const content = Buffer.from(bytes.subarray(CHECKSUM_BYTES))
  if (!checksumOf(content).equals(bytes.subarray(0, CHECKSUM_BYTES))) return null
  const [attempts = 0, statusIndex = 0, isAnswered] = content
  let offset = FLAG_BYTES
  const read = (length: number): string => {
    offset += length
    return content.toString('hex', offset - length, offset)
  }
  const ledgerHash = read(HASH_BYTES)
  const status = STATUSES[statusIndex] ?? null
  const result: RecordedResult | null =
    status === null ? null : { status, stateRoot: read(HASH_BYTES), outputsRoot: read(HASH_BYTES) }
  if (result !== null && statusIndex === WITH_CONFIG) {
    result.config = decodeConsensusConfig(Buffer.from(read(Number.parseInt(read(2), 16)), 'hex'))
  }
  if (result !== null && statusIndex === WITH_REPORT) result.report = { fits: Number.parseInt(read(4), 16) }
  const told: PublicKey[] = []
  while (offset < content.length) told.push(read(KEY_BYTES))
  return { ledgerHash, attempts, result, told: isAnswered === 1 ? told : null }
}
