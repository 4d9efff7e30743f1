/** Turns the adapter's answers into the HTTP response. The program is not trusted with its framing or all its headers. */

import type { OutgoingHttpHeaders } from 'node:http'
import { headerOf } from '../../../../adapters/http/headers.ts'
import {
  findPart,
  HEAD_LENGTH,
  HttpMessageError,
  type HttpResponse,
  type PartFacts,
  parseResponse
} from '../../../../adapters/http/message.ts'
import type { RequestAnswer } from '../../../../base/model/index.ts'
import { orElse } from '../../../../base/util/thrown.ts'
import { sendAnswer } from '../../api/answers.ts'
import { HttpError } from '../../errors.ts'
import type { Exchange } from '../../exchange.ts'
import { asBuffer, NOTHING } from './messages.ts'
import type { SpooledResponses } from './spooled-responses.ts'

const FILE_PIECE_BYTES = 1024 * 1024

/**
 * Response headers that a program may not set. The node sets `hp-*`, `date` and `idempotency-key` itself. The others
 * would control the operator's reverse proxy, or bind the operator's host name for longer than this program runs.
 */
const NOT_FROM_PROGRAMS =
  /^(hp-|x-accel-)|^(date|idempotency-key|x-sendfile2?|x-lighttpd-send-file|x-litespeed-location|x-reproxy-url|alt-svc|strict-transport-security|public-key-pins)$/

/**
 * Sends the file that the adapter has left, if there is one.
 * Otherwise it reads each further part once the caller has taken the one before. The response has begun by then, so an error breaks
 * the connection, which tells the caller that the body is incomplete.
 */
export async function sendParts(
  exchange: Exchange,
  first: HttpResponse,
  { length, next }: PartFacts,
  readPart: (cursor: string) => Promise<RequestAnswer | null>,
  spooled: SpooledResponses
): Promise<void> {
  const broken = () => new HttpError(502, 'bad_response', 'the parts of the response do not fit together: ask again')
  if (first.status === 204 || first.status === 304) throw broken()
  const isSent = await spooled.use(next ?? '', exchange.address, async ({ size, pieces }) => {
    if (size !== (length ?? size)) throw broken()
    exchange.begin(first.status, { ...headersForCaller(first), 'Content-Length': size })
    for await (const piece of pieces(FILE_PIECE_BYTES)) {
      // The caller's token may have been revoked.
      exchange.ending.throwIfAborted()
      if (!(await exchange.write(piece))) return
    }
  })
  if (isSent) return
  exchange.begin(first.status, { ...headersForCaller(first), ...(length !== null && { 'Content-Length': length }) })
  let { body } = first
  let cursor = next
  for (let bytes = body.length; ; bytes += body.length) {
    // Bytes beyond the announced length would begin a second response.
    const fits = length === null || (cursor === null ? bytes === length : bytes < length)
    if (!fits || (cursor !== null && body.length === 0)) throw broken()
    if (!(await exchange.write(body)) || cursor === null) return
    const response = toResponse(await readPart(cursor))
    const part = findPart(response.headers)
    if (part === null) throw broken()
    body = response.body
    cursor = part.next
  }
}

export function toResponse(answer: RequestAnswer | null): HttpResponse {
  try {
    return parseResponse(asBuffer(answer?.payload ?? NOTHING))
  } catch (error) {
    if (!(error instanceof HttpMessageError)) throw error
    throw new HttpError(502, 'bad_response', `the program gave no HTTP response: ${error.message}`, {
      effect: 'executed'
    })
  }
}

/** The node frames the response itself, so nothing in a program's answer can begin a second one. */
export async function send(exchange: Exchange, answer: RequestAnswer | null): Promise<void> {
  if (answer?.kind !== 'error') return await sendResponse(exchange, toResponse(answer))
  // The adapter's error for a request that it has undone is a response. Those of the contract library are plain text.
  const response = orElse(() => parseResponse(asBuffer(answer.payload)), null)
  await (response === null ? sendAnswer(exchange, answer) : sendResponse(exchange, response))
}

export async function sendResponse(exchange: Exchange, response: HttpResponse): Promise<void> {
  const { status, headers, body } = response
  const told = headerOf(headers, HEAD_LENGTH)
  if (exchange.method !== 'HEAD' || told === undefined || body.length > 0 || status === 204 || status === 304)
    return await exchange.send(status, headersForCaller(response), body)
  const [length] = /^\d{1,15}$/.exec(told) ?? []
  exchange.begin(status, { ...headersForCaller(response, Number(length)), ...(length && { 'Content-Length': length }) })
}

function headersForCaller({ headers, body }: HttpResponse, length = body.length): OutgoingHttpHeaders {
  const values = new Map<string, string[]>()
  for (const [name, value] of headers) {
    if (!NOT_FROM_PROGRAMS.test(name)) values.getOrInsert(name, []).push(value)
  }
  // Only a type that the program names makes a page.
  const type = length > 0 && { 'content-type': 'application/octet-stream' }
  return { ...type, ...Object.fromEntries(values), 'x-content-type-options': 'nosniff' }
}
