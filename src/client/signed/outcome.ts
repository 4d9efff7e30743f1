/**
 * Decodes a node's reply to a signed batch: the answers, or the reason why there are none. batch.ts verifies it. See
 * protocols/users.md, "Signed requests".
 */

import { decodeText } from '../../base/codec/frames.ts'
import { ANSWER_KINDS } from '../../base/codec/receipts/answer-hashes.ts'
import type { BatchProof, RequestAnswer } from '../../base/model/index.ts'
import { type JsonBounds, parseJson } from '../../base/util/json.ts'
import type { Refusal } from '../calls/calls.ts'

/** Limits on a proof's JSON. They are far above what the largest batch needs, with one Merkle path per request. */
const PROOF_BOUNDS: JsonBounds = { structure: 1024 * 1024, depth: 8 }

/** A node can neither make a client spin, nor park it for long. */
const RETRY_AFTER_MS = { least: 100, most: 10_000 }
/** The wait after `too_many` may last days. It goes to the application, and no retry waits for it. */
const TOO_MANY_MS_MAX = 7 * 86_400_000

export interface Answers {
  status: 'answered'
  seq: number
  answers: (RequestAnswer | null)[]
  /** Its shape is unchecked until a receipt of it has been verified. */
  proof: BatchProof | null
  noProof: string | null
  /** The node's advice, not yet checked. See protocols/users.md. */
  fits?: unknown
  notRunFrom?: unknown
}

export interface NoAnswers {
  status: 'not_executed' | 'refused' | 'unknown'
  code: string
  reason: string
  /** The ledger that took the batch, if the node names one. */
  seq: number | null
  /** The no-effect proof for `not_executed`, not yet verified. */
  verdict?: unknown
  /** Set if the node has refused the batch because the network is overloaded, or with `too_many`. */
  retryAfterMs?: number
  /** Set if an untrusted node has said this. Its `seq` then serves only to keep batches in order. */
  isHearsay?: boolean
}

export type Reply = Answers | NoAnswers

/** Never throws: a malformed reply says nothing about the batch. Payloads share memory with `body`. */
export function decodeAnswers(body: Uint8Array, count: number): Reply {
  try {
    const view = new DataView(body.buffer, body.byteOffset, body.length)
    const answers: (RequestAnswer | null)[] = []
    let at = 8
    while (answers.length < count) {
      const kind = ANSWER_KINDS[view.getUint8(at)]
      const end = at + 5 + view.getUint32(at + 1)
      if (kind === undefined || end > body.length) throw new RangeError('a malformed answer')
      answers.push(kind === null ? null : { kind, payload: body.subarray(at + 5, end) })
      at = end
    }
    const rest = at === body.length ? {} : parseJson(decodeText(body.subarray(at)), PROOF_BOUNDS)
    const { proof = null, noProof, fits, notRunFrom } = rest as { proof?: BatchProof } & Record<string, unknown>
    const seq = Number(view.getBigUint64(0))
    return {
      status: 'answered',
      seq,
      answers,
      proof,
      noProof: typeof noProof === 'string' ? noProof : null,
      fits,
      notRunFrom
    }
  } catch {
    return { status: 'unknown', code: 'bad_answer', reason: 'its answer is malformed', seq: null }
  }
}

export function readRefusal({ status = 'refused', code, reason, seq, verdict, retryAfterMs }: Refusal): NoAnswers {
  const own = status === 'not_executed' || status === 'refused' ? status : 'unknown'
  const mostMs = code === 'too_many' ? TOO_MANY_MS_MAX : RETRY_AFTER_MS.most
  const overload = typeof retryAfterMs === 'number' && {
    retryAfterMs: Math.max(RETRY_AFTER_MS.least, Math.min(retryAfterMs, mostMs))
  }
  return { ...overload, status: own, code, reason, seq: Number.isSafeInteger(seq) ? (seq as number) : null, verdict }
}

/** Removes from an untrusted node's reply what would reach the application without proof. */
export function asHearsay(reply: NoAnswers): NoAnswers {
  const code = reply.code === 'answers_dropped' ? 'unproven' : reply.code
  return { ...reply, code, reason: 'the node is not trusted, so the cause is unknown', isHearsay: true }
}
