/** Routes the paths outside the API to a program that has the http adapter, as protocols/adapters.md specifies. */
import type { OutgoingHttpHeaders } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { CodecError } from '../../codec/error.js'
import { decodeRequestBatch } from '../../codec/request-batch.js'
import type { RequestAnswer } from '../../model/index.js'
import { isFromCallers } from '../../sdk/adapters/http/headers.js'
import {
  encodeRequest,
  HttpMessageError,
  type HttpRequest,
  type HttpResponse,
  METHODS,
  pairUp,
  parseRequest,
  parseResponse,
  STARTING
} from '../../sdk/adapters/http/message.js'
import { readAnswerOf, sendAnswer } from '../../users/http/api/answers.js'
import type { HttpCalls } from '../../users/http/api/calls.js'
import {
  type Credentials,
  checkSignature,
  encodeSignedRead,
  parseCredentials,
  parseReadExpiry
} from '../../users/http/api/credentials.js'
import { parseRetryKey, type RetryKey } from '../../users/http/api/one-time.js'
import type { ApiNode } from '../../users/http/api/types.js'
import { badRequest, HttpError } from '../../users/http/errors.js'
import type { Exchange } from '../../users/http/exchange.js'
import type { HttpFallback } from '../../users/http/types.js'
import { essenceOf } from './essence.js'

/** A reader waits some seconds for its server in each read. */
const READS_FOR_A_START = 8
const START_PAUSE_MS = 100
const NOTHING = Buffer.alloc(0)
const OWN_KEY_REMEDY =
  'the node does not know the format of your Idempotency-Key, so repeat the request only if the application itself honours that key'

/**
 * The node sets the first three itself. The others command the operator's proxy, or bind the operator's host name beyond
 * this program's time.
 */
const NOT_FROM_PROGRAMS =
  /^(hp-|x-accel-)|^(date|idempotency-key|x-sendfile2?|x-lighttpd-send-file|x-litespeed-location|x-reproxy-url|alt-svc|strict-transport-security|public-key-pins)$/

type Calls = Pick<HttpCalls, 'request' | 'requestSigned' | 'read'>

const asBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length)

/** @param isInForce tells whether the program has the http adapter */
export function createAdapterFallback(node: ApiNode, calls: Calls, isInForce: () => Promise<boolean>): HttpFallback {
  return async (exchange) => {
    if (!(await isInForce())) return false
    if (!METHODS.includes(exchange.method)) {
      const headers = { Allow: METHODS.join(', ') }
      throw new HttpError(405, 'wrong_method', `the adapter takes only ${headers.Allow}`, { headers })
    }
    const credentials = parseCredentials((name) => exchange.header(name))
    // A browser asks with OPTIONS before a request of another origin, which needs no ledger.
    if (['GET', 'HEAD', 'OPTIONS'].includes(exchange.method)) await read(node, calls, exchange, credentials)
    else if (credentials === null) await send(exchange, await request(calls, exchange))
    else await send(exchange, await requestSigned(calls, exchange, credentials))
    return true
  }
}

const targetOf = ({ path, query }: Exchange): string => (query === '' ? path : `${path}?${query}`)

function readMessage(bytes: Uint8Array): HttpRequest {
  try {
    return parseRequest(asBuffer(bytes))
  } catch (error) {
    throw error instanceof HttpMessageError
      ? badRequest(`the adapter cannot take this request: ${error.message}`)
      : error
  }
}

/** What the adapter would drop stays out of the ledger, such as the caller's address that a proxy has added. */
function toMessage(exchange: Exchange, method: string, body: Buffer, without = ''): Buffer {
  const headers = pairUp(exchange.request.rawHeaders).filter(([name]) => isFromCallers(name) && name !== without)
  const message = encodeRequest({ method, target: targetOf(exchange), headers, body })
  readMessage(message)
  return message
}

async function read(node: ApiNode, calls: Calls, exchange: Exchange, credentials: Credentials | null): Promise<void> {
  const method = exchange.method === 'HEAD' ? 'GET' : exchange.method
  if (credentials !== null) {
    const line = `${method} ${targetOf(exchange)}`
    const expiryMs = parseReadExpiry(exchange.header('hp-expiry'), node.now())
    checkSignature(credentials, encodeSignedRead(node.networkId, expiryMs, Buffer.from(line)), `the read "${line}"`)
    exchange.shares.countUser(exchange.address, credentials.user)
  }
  // The library takes one line end off a read.
  const input = Buffer.concat([toMessage(exchange, method, NOTHING), Buffer.from('\n')])
  for (let count = 1; ; count++) {
    const answer = readAnswerOf(Buffer.concat(await calls.read(exchange, input, credentials?.user)), node)
    if (count === READS_FOR_A_START || !isStarting(answer)) return await send(exchange, answer)
    await delay(START_PAUSE_MS)
  }
}

function isStarting(answer: RequestAnswer | null): boolean {
  if (answer === null || answer.kind === 'error') return false
  return toResponse(answer).headers.some(([name, value]) => name === STARTING[0] && value === STARTING[1])
}

/** A key of another form is the application's own. */
function findRetryKey(exchange: Exchange): RetryKey | undefined {
  try {
    return parseRetryKey(exchange.header('idempotency-key') ?? '')
  } catch {
    return undefined
  }
}

async function request(calls: Calls, exchange: Exchange): Promise<RequestAnswer | null> {
  const key = findRetryKey(exchange)
  const message = toMessage(exchange, exchange.method, await exchange.body(), key && 'idempotency-key')
  // The node's key would take the place of the application's, and so make another request.
  if (key === undefined && exchange.header('idempotency-key') !== undefined)
    return (await calls.request(exchange, message, { remedy: OWN_KEY_REMEDY })).answers[0] ?? null
  const { answers } = await calls.request(exchange, message, {
    ...(key && { key }),
    essence: essenceOf(readMessage(message))
  })
  return answers[0] ?? null
}

/** Only the signed message reaches the server. It must say what the request line says, on which a proxy may have decided. */
async function requestSigned(calls: Calls, exchange: Exchange, credentials: Credentials) {
  const body = await exchange.body()
  const { method, target } = readMessage(onlyMessageOf(body))
  if (method !== exchange.method || target !== targetOf(exchange))
    throw badRequest('the signed message has another method or path than this request: use the ones that you signed')
  return (await calls.requestSigned(exchange, credentials, body, false)).answers[0] ?? null
}

function onlyMessageOf(body: Buffer): Uint8Array {
  try {
    const { messages, isRaw } = decodeRequestBatch(body)
    if (messages[0] !== undefined && messages.length === 1 && !isRaw) return messages[0]
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
  }
  throw badRequest(
    'a signed batch for this path must have one message, and must not be raw: send other batches to /v1/request'
  )
}

function toResponse(answer: RequestAnswer | null): HttpResponse {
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
async function send(exchange: Exchange, answer: RequestAnswer | null): Promise<void> {
  if (answer?.kind === 'error') return await sendAnswer(exchange, answer)
  const { status, headers, body } = toResponse(answer)
  const values = new Map<string, string[]>()
  for (const [name, value] of headers) {
    if (!NOT_FROM_PROGRAMS.test(name)) values.set(name, [...(values.get(name) ?? []), value])
  }
  // Only a type that the program names makes a page.
  const type = body.length > 0 && { 'content-type': 'application/octet-stream' }
  const all: OutgoingHttpHeaders = { ...type, ...Object.fromEntries(values), 'x-content-type-options': 'nosniff' }
  await exchange.send(status, all, body)
}
