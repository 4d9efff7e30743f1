/**
 * Encodes the messages of the node party line (NPL), over which the instances of a contract on different validators
 * talk to each other during one execution.
 */

import type { Hash } from '../model/index.ts'
import { bytesToHex, CodecError, decodeCanonical, HASH_BYTES, hexToBytes } from './canonical.ts'
import * as pbConsensus from './pb/consensus.ts'
import * as pb from './pb/npl.ts'
import { fromPbSigned, type Signed } from './signed.ts'

/** Largest data of one party line message, and of its envelope. */
const NPL_DATA_BYTES = 131_072
const NPL_ENVELOPE_BYTES = NPL_DATA_BYTES + 1024

export interface NplPayload {
  networkId: Hash
  seq: number
  lcl: Hash
  ordinal: number
  /** Null marks the end: the sender has no further message in this execution. */
  data: Uint8Array | null
}

export function encodeNplPayload(message: NplPayload): Uint8Array {
  return pb.NplMessage.encode({
    networkId: hexToBytes(message.networkId, HASH_BYTES, 'party line message: networkId'),
    seq: message.seq,
    lcl: hexToBytes(message.lcl, HASH_BYTES, 'party line message: lcl'),
    ordinal: message.ordinal,
    data: message.data === null ? new Uint8Array(0) : message.data,
    end: message.data === null
  })
}

/** @throws CodecError */
export function decodeNplPayload(payload: Uint8Array): NplPayload {
  const name = 'party line message'
  const message = decodeCanonical(pb.NplMessage, payload, { maxBytes: NPL_ENVELOPE_BYTES, name })
  if (message.end && message.data.length > 0) throw new CodecError('malformed', `${name}: data after its end`)
  if (message.data.length > NPL_DATA_BYTES) throw new CodecError('too-large', `${name}: over ${NPL_DATA_BYTES} bytes`)
  return {
    networkId: bytesToHex(message.networkId, HASH_BYTES, name),
    seq: message.seq,
    lcl: bytesToHex(message.lcl, HASH_BYTES, name),
    ordinal: message.ordinal,
    data: message.end ? null : message.data
  }
}

/** @throws CodecError */
export function decodeSignedNpl(bytes: Uint8Array): Signed {
  const options = { maxBytes: NPL_ENVELOPE_BYTES + 256, name: 'party line message' }
  return fromPbSigned(decodeCanonical(pbConsensus.Signed, bytes, options), 'party line message')
}
