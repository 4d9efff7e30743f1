/**
 * Assembles receipts on the client, from a batch of signed requests and the answers and proof that a node has sent for
 * it. A receipt proves offline that the network gave an answer. Browsers load this file.
 */
import type { BatchProof, PublicKey, Receipt, ReceiptBytes, RequestAnswer } from '../../model/index.ts'
import { orElse } from '../../util/thrown.ts'
import { CodecError } from '../error.ts'
import { decodeRequestBatch } from '../request-batch.ts'

export const RECEIPT_FORMAT = 'hp-p2p/receipt/1'

export const RECEIPT_LIMITS = {
  /** Changes of the validators that one receipt can lead through. */
  milestones: 1024,
  /** A tree of 65,536 leaves has this many levels. */
  path: 16
} as const

export interface AnsweredBatch {
  user: PublicKey
  /** The bytes that the user signed. */
  content: Uint8Array
  answers: readonly (RequestAnswer | null)[]
  proof: BatchProof
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
/** `String.fromCharCode` takes its bytes on the stack. */
const CHUNK_BYTES = 8192

export function toBase64(bytes: Uint8Array): string {
  let text = ''
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    text += String.fromCharCode(...bytes.subarray(at, at + CHUNK_BYTES))
  return btoa(text)
}

export function toReceiptBytes(bytes: Uint8Array): ReceiptBytes {
  const text = orElse(() => decoder.decode(bytes), null)
  return text === null ? { base64: toBase64(bytes) } : { text }
}

/**
 * One receipt for each request of a batch. They share one `ledger`. Nothing is verified here.
 *
 * @throws CodecError if the proof or the answers do not have the batch's size
 */
export function buildReceipts({ user, content, answers, proof }: AnsweredBatch): Receipt[] {
  const { networkId, messages } = decodeRequestBatch(content)
  if (!Array.isArray(proof?.paths) || proof.paths.length !== messages.length || answers.length !== messages.length)
    throw new CodecError('malformed', `receipts: the batch has ${messages.length} requests, and its proof has not`)
  // The raw requests of a batch all have one answer, which may be large.
  let last: { payload: Uint8Array; bytes: ReceiptBytes } | undefined
  return messages.map((message, index) => {
    const { id = '', path = [], raw } = proof.paths[index] ?? {}
    const answer = answers[index]
    if (answer && last?.payload !== answer.payload)
      last = { payload: answer.payload, bytes: toReceiptBytes(answer.payload) }
    return {
      format: RECEIPT_FORMAT,
      network: networkId,
      user,
      request: toReceiptBytes(message),
      answer: answer && last ? { kind: answer.kind, ...last.bytes } : null,
      id,
      ...(raw && { raw }),
      path,
      ledger: proof.ledger
    }
  })
}
