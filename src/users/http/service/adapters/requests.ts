/** Sends a request for an adapted server through a ledger, as one message. */

import { headerOf } from '../../../../adapters/http/headers.ts'
import { LOCAL } from '../../../../adapters/http/message.ts'
import { unlessMalformed } from '../../../../base/codec/error.ts'
import { decodeRequestBatch } from '../../../../base/codec/request-batch.ts'
import type { RequestAnswer } from '../../../../base/model/index.ts'
import type { RequestOptions } from '../../api/calls.ts'
import type { Credentials } from '../../api/credentials.ts'
import { badRequest, HttpError } from '../../errors.ts'
import type { Exchange } from '../../exchange.ts'
import { type AdapterParts, type Call, readMessage, targetOf, toMessage, toRequest } from './messages.ts'
import { fingerprintOfRequest } from './request-fingerprint.ts'
import { toResponse } from './responses.ts'

const LACKS_PAGE = 'the request has run, but this node has fallen behind the others and lacks its response: ask again'
const OWN_KEY_REMEDY =
  'the node leaves an Idempotency-Key of this format to the application, so repeat the request only if it honours that key'

export async function request(
  { calls, server }: AdapterParts,
  call: Call,
  body: Buffer,
  options: RequestOptions = {}
): Promise<RequestAnswer | null> {
  const { exchange, key, route } = call
  const message = toMessage(toRequest(call, exchange.method, body), route)
  const { answers, seq } = await calls.request(exchange, message, {
    // The node's key would take the place of the application's, and so make another request.
    ...(key === undefined && exchange.header('idempotency-key') !== undefined && { remedy: OWN_KEY_REMEDY }),
    ...options,
    ...(key && { key }),
    fingerprint: fingerprintOfRequest(readMessage(message))
  })
  const answer = answers[0] ?? null
  if (headerOf(route, LOCAL) === undefined || answer?.kind === 'error') return answer
  const index = headerOf(toResponse(answer).headers, LOCAL)
  if (index === undefined) return answer
  const payload = server.localOutputsOf(seq)[Number(index)]
  if (payload !== undefined) return { kind: 'bytes', payload }
  throw new HttpError(504, 'answers_missing', LACKS_PAGE, { effect: 'unknown', retryAfterMs: 1000 })
}

/** Only the signed message reaches the server. It must say what the request line says, on which a proxy may have decided. */
export async function requestSigned(
  { calls }: AdapterParts,
  exchange: Exchange,
  credentials: Credentials,
  body: Buffer
) {
  const { method, target } = readMessage(onlyMessageOf(body))
  if (method !== exchange.method || target !== targetOf(exchange))
    throw badRequest(
      'the signed message has a different method or path from this request: use the ones that you signed'
    )
  return (await calls.requestSigned(exchange, credentials, body, false)).answers[0] ?? null
}

function onlyMessageOf(body: Buffer): Uint8Array {
  const batch = unlessMalformed(() => decodeRequestBatch(body))
  if (batch?.messages[0] !== undefined && batch.messages.length === 1 && !batch.isRaw) return batch.messages[0]
  throw badRequest(
    'a signed batch for this path must have one message, and must not be raw: send other batches to /v1/request'
  )
}
