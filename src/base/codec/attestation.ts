/**
 * Encodes an attestation: a validator's signed statement of its result of executing the last ledger, which lets nodes
 * answer users before the next ledger closes. Proposals share the encoding of the result.
 */

import type { Attestation, ExecutionResult, Hash } from '../model/index.ts'
import { CodecError, decodeCanonical, hashOf, hashToBytes } from './canonical.ts'
import { decodeConsensusConfig, encodeConsensusConfig } from './genesis.ts'
import { configHashOf } from './hashes.ts'
import * as pb from './pb/consensus.ts'
import { reportFromPb, reportToPb } from './retry.ts'

/** Five hashes and two numbers take less. A result that asks for a config is never attested. */
const PAYLOAD_BYTES = 256

export type AttestationPayload = Omit<Attestation, 'validator'> & { networkId: Hash }

export function encodeAttestationPayload({ networkId, seq, lcl, result }: AttestationPayload): Uint8Array {
  return pb.Attestation.encode({
    networkId: hashToBytes(networkId),
    seq,
    lcl: hashToBytes(lcl),
    result: toPbResult(result)
  })
}

/** @throws CodecError */
export function decodeAttestationPayload(payload: Uint8Array): AttestationPayload {
  const name = 'attestation'
  const { networkId, seq, lcl, result } = decodeCanonical(pb.Attestation, payload, { maxBytes: PAYLOAD_BYTES, name })
  return { networkId: hashOf(networkId, name), seq, lcl: hashOf(lcl, name), result: fromPbResult(result, name) }
}

export function toPbResult({
  status,
  stateRoot,
  outputsRoot,
  configHash,
  config,
  report
}: ExecutionResult): pb.ExecutionResult {
  return {
    status: status === 'ok' ? 0 : 1,
    stateRoot: hashToBytes(stateRoot),
    outputsRoot: hashToBytes(outputsRoot),
    configHash: hashToBytes(configHash),
    config: config === undefined ? new Uint8Array(0) : encodeConsensusConfig(config),
    report: report && reportToPb(report)
  }
}

/** @throws CodecError */
export function fromPbResult(result: pb.ExecutionResult | undefined, name: string): ExecutionResult {
  if (result === undefined) throw new CodecError('malformed', `${name}: there is no result`)
  if (result.status > 1) throw new CodecError('out-of-range', `${name}: result status ${result.status} is not known`)
  const decoded: ExecutionResult = {
    status: result.status === 0 ? 'ok' : 'failed',
    stateRoot: hashOf(result.stateRoot, name),
    outputsRoot: hashOf(result.outputsRoot, name),
    configHash: hashOf(result.configHash, name),
    ...(result.report && { report: reportFromPb(result.report) })
  }
  if (result.config.length === 0) return decoded
  const config = decodeConsensusConfig(result.config)
  if (configHashOf(config) !== decoded.configHash)
    throw new CodecError('malformed', `${name}: its config has another hash`)
  return { ...decoded, config }
}
