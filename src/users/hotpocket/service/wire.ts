/**
 * The messages and limits of the `output-signatures` request, in which a validator streams its signatures of output
 * roots to nodes that serve HotPocket 0.6 clients. See protocols/sync.md.
 */

import {
  bytesToHex,
  checkInteger,
  checkLength,
  decodeCanonical,
  hexToBytes,
  KEY_BYTES,
  SIGNATURE_BYTES
} from '../../../base/codec/canonical.ts'
import * as pb from '../../../base/codec/pb/sync.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import type { Changes } from '../../../base/util/collections/index.ts'

export const SERVICE = 'output-signatures'
export const MESSAGE_BYTES = 96
/** An answer ends after this time. A node that still has users then asks again. */
export const STREAM_MS = 30_000
/** Signatures are kept and served for this many of the newest ledgers. */
export const KEPT_LEDGERS = 256

export interface SignaturesRequest {
  validator: PublicKey
  from: number
}

export interface OutputSignature {
  seq: number
  signature: Uint8Array
}

/** The signatures of one validator, by the ledger whose execution made the outputs. */
export interface SignatureSource {
  /** No further signature will come for this ledger or for an earlier one. */
  readonly newest: number
  /** False while no further signatures can be expected. */
  readonly isLive: boolean
  readonly changes: Changes
  signatureOf(seq: number): Uint8Array | null | Promise<Uint8Array | null>
}

export function encodeSignaturesRequest({ validator, from }: SignaturesRequest): Uint8Array {
  return pb.OutputSignaturesRequest.encode({ validator: hexToBytes(validator, KEY_BYTES, 'validator'), from })
}

/** @throws CodecError */
export function decodeSignaturesRequest(bytes: Uint8Array): SignaturesRequest {
  const name = 'output signatures request'
  const { validator, from } = decodeCanonical(pb.OutputSignaturesRequest, bytes, { maxBytes: MESSAGE_BYTES, name })
  return {
    validator: bytesToHex(validator, KEY_BYTES, name),
    from: checkInteger(from, 0, Number.MAX_SAFE_INTEGER, name)
  }
}

export function encodeOutputSignature({ seq, signature }: OutputSignature): Uint8Array {
  return pb.OutputSignature.encode({ seq, signature })
}

/** The signature is a copy. @throws CodecError */
export function decodeOutputSignature(bytes: Uint8Array): OutputSignature {
  const name = 'output signature'
  const { seq, signature } = decodeCanonical(pb.OutputSignature, bytes, { maxBytes: MESSAGE_BYTES, name })
  checkLength(signature, SIGNATURE_BYTES, name)
  return { seq: checkInteger(seq, 0, Number.MAX_SAFE_INTEGER, name), signature: new Uint8Array(signature) }
}
