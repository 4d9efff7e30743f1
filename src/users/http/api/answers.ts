/** Turns the contract's answers, and their receipts, into the HTTP responses of `/v1/request` and `/v1/read`. */
import { isUtf8 } from 'node:buffer'
import { answerOfRead } from '../../../base/codec/frames.ts'
import { buildReceipts, toReceiptBytes } from '../../../base/codec/receipts/receipt.ts'
import type { AnswerKind, RequestAnswer } from '../../../base/model/index.ts'
import { BEHIND_JOBS } from '../../../base/model/jobs.ts'
import { saysBehindJobs, saysStopped } from '../../../base/model/stop.ts'
import { HttpError } from '../errors.ts'
import type { Exchange } from '../exchange.ts'
import type { AnsweredBatch } from './calls.ts'

/** A browser executes none of these content types, so an answer cannot inject a script. */
const HEADERS_OF_KIND = {
  text: { 'Content-Type': 'text/plain; charset=utf-8' },
  json: { 'Content-Type': 'application/json' },
  bytes: { 'Content-Type': 'application/octet-stream', 'Content-Disposition': 'attachment; filename="answer.bin"' }
}

const FRAME_START = 0x1e

const isAnswerKind = (kind: string): kind is AnswerKind => kind === 'error' || kind in HEADERS_OF_KIND

const toBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length)

/** For a read, and for a request that the contract's handler has not got. */
export const contractError = (payload: Uint8Array): HttpError =>
  new HttpError(422, 'contract_error', toBuffer(payload).toString(), { effect: 'none' })

/** A library undoes only what has gone through it, and no node can tell which request of a ledger has written a file. */
export const errorOfRequest = (answer: RequestAnswer): HttpError =>
  saysStopped(answer)
    ? contractError(answer.payload)
    : new HttpError(422, 'contract_error', toBuffer(answer.payload).toString(), { effect: 'executed' })

/** Sends an answer's bytes as they are. Rejects with an HttpError if the answer is the contract's error. */
export async function sendAnswer(exchange: Exchange, answer: RequestAnswer | null): Promise<void> {
  if (answer === null) return await exchange.send(204, {})
  const { kind, payload } = answer
  if (saysBehindJobs(answer))
    throw new HttpError(409, 'busy', `${BEHIND_JOBS} as a new request`, { effect: 'none', retryAfterMs: 1000 })
  if (kind === 'error') throw errorOfRequest(answer)
  await exchange.send(200, HEADERS_OF_KIND[kind], payload)
}

/** A read changes nothing, so its error has no effect. */
export async function sendReadAnswer(exchange: Exchange, answer: RequestAnswer | null): Promise<void> {
  if (answer?.kind === 'error') throw contractError(answer.payload)
  await sendAnswer(exchange, answer)
}

/** A contract's whole output, which has no kind of its own. */
export function plainAnswer(output: Uint8Array | undefined): RequestAnswer | null {
  if (output === undefined || output.length === 0) return null
  return { kind: isUtf8(output) ? 'text' : 'bytes', payload: output }
}

/** A contract library answers a read with one frame, which names its kind. Any other output is returned whole. */
export function readAnswerOf(output: Uint8Array): RequestAnswer | null {
  const { kind, payload } = answerOfRead(output)
  return output[0] === FRAME_START && isAnswerKind(kind) ? { kind, payload } : plainAnswer(output)
}

/** An unsigned request gets its receipt alone, so that the body is a file for `hp-p2p verify`. */
export async function sendReceipt(exchange: Exchange, { proof, ...answered }: AnsweredBatch): Promise<void> {
  if (proof !== undefined) return await exchange.sendJson(200, buildReceipts({ ...answered, proof })[0])
  const remedy = "repeat it with this response's Idempotency-Key, here or at another node"
  const reason = `the request has run, but has no receipt yet (${answered.noProof}): ${remedy}`
  throw new HttpError(504, 'no_receipt', reason, { effect: 'executed', retryAfterMs: 1000 })
}

/** Sends the answers to a signed batch. */
export function sendAnswers(exchange: Exchange, { proof, ...answered }: AnsweredBatch): Promise<void> {
  const { seq, answers, notRunFrom, noProof } = answered
  const receipts = proof && buildReceipts({ ...answered, proof })
  const spelled = answers.map((answer) => answer && { kind: answer.kind, ...toReceiptBytes(answer.payload) })
  return exchange.sendJson(200, { seq, answers: spelled, notRunFrom, receipts, noReceipts: noProof })
}
