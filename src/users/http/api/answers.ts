import { isUtf8 } from 'node:buffer'
import type { AnswerKind, ReceiptBytes, RequestAnswer } from '../../../model/index.js'
import { HttpError } from '../errors.js'
import type { Exchange } from '../exchange.js'
import type { ApiNode } from './types.js'

/** A contract chooses among these three types only, and a browser runs none of them. */
const HEADERS_OF_KIND = {
  text: { 'Content-Type': 'text/plain; charset=utf-8' },
  json: { 'Content-Type': 'application/json' },
  bytes: { 'Content-Type': 'application/octet-stream', 'Content-Disposition': 'attachment; filename="answer.bin"' }
}

const FRAME_START = 0x1e

const isAnswerKind = (kind: string): kind is AnswerKind => kind === 'error' || kind in HEADERS_OF_KIND

const toBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length)

/** Sends an answer's bytes as they are. Rejects with an HttpError if the answer is the contract's error. */
export async function sendAnswer(exchange: Exchange, answer: RequestAnswer | null): Promise<void> {
  if (answer === null) return await exchange.send(204, {})
  const { kind, payload } = answer
  if (kind === 'error') throw new HttpError(422, 'contract_error', toBuffer(payload).toString(), { effect: 'none' })
  await exchange.send(200, HEADERS_OF_KIND[kind], payload)
}

/** A contract's whole output, which has no kind of its own. */
export function plainAnswer(output: Uint8Array | undefined): RequestAnswer | null {
  if (output === undefined || output.length === 0) return null
  return { kind: isUtf8(output) ? 'text' : 'bytes', payload: output }
}

/** A library answers a read with one frame. Any other output is the answer as a whole. */
export function readAnswerOf(output: Uint8Array, { answerOfRead }: ApiNode): RequestAnswer | null {
  const { kind, payload } = answerOfRead(output)
  return output[0] === FRAME_START && isAnswerKind(kind) ? { kind, payload } : plainAnswer(output)
}

export function toJsonAnswer(answer: RequestAnswer | null): (ReceiptBytes & { kind: AnswerKind }) | null {
  if (answer === null) return null
  const bytes = toBuffer(answer.payload)
  return { kind: answer.kind, ...(isUtf8(bytes) ? { text: bytes.toString() } : { base64: bytes.toString('base64') }) }
}
