/**
 * The routes `/v1/request`, `/v1/read`, `/v1/info` and `/v1/openapi.json`. They parse the HTTP request and format the
 * response; `HttpCalls` submits the message to the node. See protocols/http.md.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { REQUEST_BATCH } from '../../../base/codec/request-batch.ts'
import { PACKAGE_DIR } from '../../../base/util/package.ts'
import { Download, type RunRead } from '../../reads/download.ts'
import { badRequest } from '../errors.ts'
import type { Exchange } from '../exchange.ts'
import { isSwitchedOn } from '../target.ts'
import type { HttpRoute } from '../types.ts'
import { plainAnswer, readAnswerOf, sendAnswer, sendAnswers, sendReadAnswer, sendReceipt } from './answers.ts'
import { ANSWER_WAIT_MS, type HttpCalls } from './calls.ts'
import { parseCredentials, provenReader } from './credentials.ts'
import { errorOfDownload, sendFile } from './file-answer.ts'
import { createRetryKey, parseRetryKey, type RetryKey } from './one-time.ts'
import type { ApiNode } from './types.ts'

const LINE_END = Buffer.from('\n')
const READ_PARAMETERS = ['message', 'raw', 'after', 'stale', 'user', 'expiry', 'signature']

export function createApiRoutes(node: ApiNode, calls: HttpCalls): HttpRoute[] {
  let description: Buffer | undefined
  const describe = (exchange: Exchange): Promise<void> => {
    description ??= readFileSync(join(PACKAGE_DIR, 'protocols/openapi.json'))
    return exchange.send(200, { 'Content-Type': 'application/json' }, description)
  }
  const request = (exchange: Exchange) => serveRequest(node, calls, exchange)
  const read = (exchange: Exchange) => serveRead(node, calls, exchange)
  return [
    { path: '/v1/request', methods: ['POST'], parameters: ['receipt', 'raw'], handle: request },
    { path: '/v1/read', methods: ['GET', 'POST'], parameters: READ_PARAMETERS, handle: read },
    { path: '/v1/info', methods: ['GET'], parameters: [], handle: (exchange) => sendInfo(node, exchange) },
    { path: '/v1/openapi.json', methods: ['GET'], parameters: [], handle: describe }
  ]
}

async function serveRequest(node: ApiNode, calls: HttpCalls, exchange: Exchange): Promise<void> {
  const credentials = parseCredentials((name) => exchange.header(name))
  const wantsReceipts = isSwitchedOn(exchange.parameters, 'receipt')
  if (credentials !== null) {
    if (exchange.parameters.has('raw'))
      throw badRequest('?raw is only for unsigned requests: leave out ?raw, and set the flag in the signed batch')
    const answered = await calls.requestSigned(exchange, credentials, await exchange.body(), wantsReceipts)
    return await sendAnswers(exchange, answered)
  }
  const key = await chooseKey(node, exchange)
  const isRaw = key.isLine || isSwitchedOn(exchange.parameters, 'raw')
  const body = await exchange.body()
  if (body.length === 0)
    throw badRequest("the body is empty: send the message as the body, as in --data-binary 'add 5'")
  const message = key.isLine && body.at(-1) !== LINE_END[0] ? Buffer.concat([body, LINE_END]) : body
  const answered = await calls.request(exchange, message, { isRaw, wantsReceipts, key })
  if (wantsReceipts) return await sendReceipt(exchange, answered)
  const [answer = null] = answered.answers
  await sendAnswer(exchange, isRaw ? plainAnswer(answer?.payload) : answer)
}

async function serveRead(node: ApiNode, calls: HttpCalls, exchange: Exchange): Promise<void> {
  const isRaw = isSwitchedOn(exchange.parameters, 'raw')
  const inQuery = exchange.parameters.get('message')
  const hasOneMessage = exchange.method === 'POST' ? inQuery === undefined : inQuery !== undefined
  if (!hasOneMessage)
    throw badRequest('a read needs exactly one message: use GET /v1/read?message=..., or POST it as the body')
  const message = inQuery ?? (await exchange.body())
  const user = provenReader(exchange, node, message)
  if (user !== undefined && exchange.integration !== undefined)
    throw badRequest('a read has one user: send either the token, or a signed link')
  if (user !== undefined) exchange.shares.countUser(exchange.address, user)
  if (isRaw) {
    const { outputs } = await calls.read(exchange, message, user)
    return await sendAnswer(exchange, plainAnswer(Buffer.concat(outputs)))
  }
  const run: RunRead = (prefix, id) => calls.read(exchange, Buffer.concat([prefix, message, LINE_END]), user, id)
  const answer = await Download.open(run).catch((error: unknown) => Promise.reject(errorOfDownload(error)))
  await (answer instanceof Download ? sendFile(exchange, answer) : sendReadAnswer(exchange, readAnswerOf(answer)))
}

function sendInfo(node: ApiNode, exchange: Exchange): Promise<void> {
  const { networkId, nodeKey, recoveries, reads, now } = node
  const { inputBytes, ...facts } = node.facts()
  const { messagesPerMinute, connectionsPerUser } = exchange.limits
  const limits = {
    batchBytes: inputBytes,
    batchMessages: REQUEST_BATCH.messages,
    lifeMs: REQUEST_BATCH.lifeMs,
    messagesPerMinute,
    openRequests: connectionsPerUser,
    waitMs: ANSWER_WAIT_MS
  }
  const timeMs = now()
  const { conditions } = exchange
  return exchange.sendJson(200, {
    network: networkId,
    node: nodeKey,
    recoveries,
    timeMs,
    ...facts,
    reads: reads.isEnabled,
    ...(Object.keys(conditions).length > 0 && { conditions }),
    limits
  })
}

/**
 * Returns the request's Idempotency-Key, or creates one. A contract without a library gets the message as a plain
 * line, and any other gets a frame. A deploy between two attempts may change that, so the key records the form: in
 * another form, a retry would count as a new request and run again.
 */
async function chooseKey(node: ApiNode, exchange: Exchange): Promise<RetryKey> {
  const header = exchange.header('idempotency-key')
  const given = header === undefined ? undefined : parseRetryKey(header)
  if (given?.isLine) return given
  const isLine = !exchange.parameters.has('raw') && !(await node.readsFrames())
  if (given === undefined) return createRetryKey(node.now(), isLine)
  if (!isLine) return given
  // A UUID always gives an idempotent batch, which runs only once even if a retry has the other form.
  if (given.expiryMs === null) return { ...given, isLine }
  throw badRequest(
    'this contract has no library, so it gets plain lines: end a new Idempotency-Key with ".line". To repeat a request to an earlier program, add ?raw=false'
  )
}
