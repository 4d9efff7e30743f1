/**
 * Encodes and decodes the messages of protocols/forward.proto, with which an observer hands its users' inputs to a
 * validator. A small forward travels in the request. A large one is announced by its hash, and the validator fetches
 * it.
 */

import { bytesToHex, CodecError, decodeCanonical, HASH_BYTES, hexToBytes } from '../../../base/codec/index.ts'
import * as pb from '../../../base/codec/pb/forward.ts'
import type { Hash } from '../../../base/model/index.ts'

/** Forwards up to this size travel in the request. The validator fetches larger forwards when it has room. */
export const INLINE_FORWARD_BYTES = 48 * 1024
export const FORWARD_REQUEST_BYTES = 64 * 1024
export const FORWARD_ANSWER_BYTES = 2048
export const FETCH_BYTES = 64
const REASON_CHARS = 300

/** A forward, or the hash of a forward that is too large for a request. */
export type ForwardRequest = { forward: Uint8Array } | { hash: Hash; bytes: number }

export interface ForwardAnswer {
  /** `known` means that the forward already waits at the validator, or that all its inputs are in ledgers. */
  verdict: 'taken' | 'known' | 'refused'
  /** The reason for a refusal. */
  reason: string
}

const VERDICTS = ['taken', 'known', 'refused'] as const

export function encodeForwardRequest(request: ForwardRequest): Uint8Array {
  if ('forward' in request) return pb.ForwardRequest.encode({ forward: request.forward })
  return pb.ForwardRequest.encode({ hash: hexToBytes(request.hash, HASH_BYTES), bytes: request.bytes })
}

/** @throws CodecError */
export function decodeForwardRequest(bytes: Uint8Array): ForwardRequest {
  const name = 'forward request'
  const request = decodeCanonical(pb.ForwardRequest, bytes, { maxBytes: FORWARD_REQUEST_BYTES, name })
  if (request.forward.length === 0) return { hash: bytesToHex(request.hash, HASH_BYTES, name), bytes: request.bytes }
  if (request.hash.length > 0 || request.bytes > 0) throw new CodecError('malformed', `${name}: a forward and a name`)
  return { forward: request.forward }
}

export function encodeForwardAnswer({ verdict, reason }: ForwardAnswer): Uint8Array {
  return pb.ForwardAnswer.encode({ verdict: VERDICTS.indexOf(verdict) + 1, reason: reason.slice(0, REASON_CHARS) })
}

/** @throws CodecError */
export function decodeForwardAnswer(bytes: Uint8Array): ForwardAnswer {
  const name = 'forward answer'
  const { verdict, reason } = decodeCanonical(pb.ForwardAnswer, bytes, { maxBytes: FORWARD_ANSWER_BYTES, name })
  const word = VERDICTS[verdict - 1]
  if (word === undefined) throw new CodecError('out-of-range', `${name}: verdict ${verdict} is not known`)
  return { verdict: word, reason: reason.slice(0, REASON_CHARS) }
}

export function encodeForwardFetch(hash: Hash): Uint8Array {
  return pb.ForwardFetch.encode({ hash: hexToBytes(hash, HASH_BYTES) })
}

/** @throws CodecError */
export function decodeForwardFetch(bytes: Uint8Array): Hash {
  const { hash } = decodeCanonical(pb.ForwardFetch, bytes, { maxBytes: FETCH_BYTES, name: 'forward fetch' })
  return bytesToHex(hash, HASH_BYTES, 'forward fetch')
}
