/**
 * A link record is a ledger without its body: only the header, the certificate and any new config. It suffices to
 * follow the chain and its changes of validators, so it is what a node keeps of a pruned milestone (a ledger that
 * changed the config), and what a joining node verifies.
 */

import { CodecError, decodeRecordParts, encodeLedgerRecord, LIMITS, parseLedgerRecord } from '../../base/codec/index.ts'
import type { Certificate, ConsensusConfig, Ledger, PublicKey } from '../../base/model/index.ts'
import type { LedgerLink } from './check.ts'

/** A ledger without its users and inputs. */
export interface LedgerEntry extends LedgerLink {
  /** The config that this ledger puts in force for the next, or null if the config stays. */
  config: ConsensusConfig | null
  /** The record names validators by index, so decoding needs the UNL in force. @throws CodecError */
  certificate(unl: readonly PublicKey[]): Certificate
}

/** The size limit of a link record: header, certificate, config and their framing. */
export const LINK_RECORD_BYTES = LIMITS.headerBytes + LIMITS.certificateBytes + LIMITS.configBytes + 64

/** Encodes a ledger record without its users and inputs. @throws CodecError */
export function encodeLinkRecord(
  { header, hash, config }: Pick<Ledger, 'header' | 'hash' | 'config'>,
  certificate: Certificate,
  unl: readonly PublicKey[]
): Uint8Array {
  return encodeLedgerRecord({ header, hash, users: [], inputs: [], config }, certificate, unl)
}

/**
 * Decodes a link record, without verifying its config or its signatures.
 *
 * @throws CodecError, also for a record with a body
 */
export function decodeLinkRecord(bytes: Uint8Array): LedgerEntry {
  if (bytes.length > LINK_RECORD_BYTES) {
    throw new CodecError('too-large', `link record: ${bytes.length} bytes, at most ${LINK_RECORD_BYTES} are allowed`)
  }
  if (decodeRecordParts(bytes).body.length > 0) throw new CodecError('malformed', 'link record: it has a body')
  const { ledger, certificate } = parseLedgerRecord(bytes)
  return { header: ledger.header, hash: ledger.hash, config: ledger.config, certificate }
}
