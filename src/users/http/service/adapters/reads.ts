/**
 * Runs a request for an adapted server as a read, on this node alone. An unsigned one goes on to a ledger if the option
 * `writes` names its path, if the read has changed the state (writing-reads.ts), or if the adapter defers it to the server
 * for ledgers, whose memory it may need.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { measureOutput, roomForAnswer } from '../../../../adapters/budget.ts'
import { hasCredentials, isCredentialHeader } from '../../../../adapters/http/credentials.ts'
import { headerOf } from '../../../../adapters/http/headers.ts'
import {
  AS_HEAD,
  DEFERRED,
  digestOfPage,
  encodeRequest,
  encodeResponse,
  FIRST_PART,
  findPart,
  HEAD_LENGTH,
  type Header,
  type HttpRequest,
  type HttpResponse,
  LOCAL,
  MAY_DEFER,
  PAGE_DIGEST,
  PART,
  RESPONSE_BYTES_MAX,
  SAVES_LATE,
  STARTING,
  WRITES
} from '../../../../adapters/http/message.ts'
import { describeWrites, readMarks, WROTE, withoutNewIds } from '../../../../adapters/http/read-verdict.ts'
import type { RequestAnswer } from '../../../../base/model/index.ts'
import { WIRE } from '../../../../base/model/wire.ts'
import { acceptsStale } from '../../api/after.ts'
import { readAnswerOf } from '../../api/answers.ts'
import { checkSignature, chooseTime, encodeSignedRead, parseReadExpiry } from '../../api/credentials.ts'
import { createRetryKey, parseRetryKey } from '../../api/one-time.ts'
import { HttpError } from '../../errors.ts'
import { type AdapterParts, type Call, NOTHING, targetOf, toMessage, toRequest } from './messages.ts'
import { request } from './requests.ts'
import { send, sendParts, sendResponse, toResponse } from './responses.ts'
import { BUDGET, chooseCourse } from './writing-reads.ts'

/** A read is tried this many times while the adapter's server is starting. Each try waits for some seconds. */
const READS_FOR_A_START = 8
const START_PAUSE_MS = 100
/** Many servers have no handler for HEAD, and answer with these. One that routes by method and path says 404. */
const WITHOUT_HEAD = [404, 405, 501]
/** The adapter's status for a response that is too large, or no valid one. */
const NO_RESPONSE = 502
/** A page that has written nothing is served as a read if no ledger closes in this time. */
const CLOSE_MS = 5000
/** Ends the keys that the node gives to reads. A repetition skips the read, which would see its first attempt's write. */
const KEY_END = '-read'
const REPEATED: HttpResponse = { status: 405, headers: [WRITES, [WROTE, '']], body: NOTHING }
const SIGNED_WRITE = 'this request changes the state, which a signed read cannot: send a signed request'
const SIGNED_ONLY =
  'this request needs a ledger, and the network takes only signed requests, unless a program with "onetimeusers": true is deployed'
const TOO_MANY =
  'pages that take a ledger have been asked for too often from this address: wait as long as Retry-After says'

type ReadPart = (cursor: string, own?: Header[], request?: HttpRequest) => Promise<RequestAnswer | null>

export async function read(parts: AdapterParts, call: Call, body: Buffer): Promise<void> {
  const { exchange, credentials, route } = call
  const method = exchange.method === 'HEAD' ? 'GET' : exchange.method
  checkSigned(parts, call, method, body)
  const given = toRequest(call, method, body)
  if (call.key?.text.endsWith(KEY_END)) return await finishRead(parts, call, given, REPEATED)
  const readPart: ReadPart = async (cursor, own = [], asked = given) => {
    const message = toMessage(asked, [...route, ...own, [PART, cursor]])
    // The library takes one line end off a read.
    const input = Buffer.concat([message, Buffer.from('\n')])
    for (let count = 1; ; count++) {
      const answer = readAnswerOf(Buffer.concat((await parts.calls.read(exchange, input, credentials?.user)).outputs))
      if (count === READS_FOR_A_START || !hasHeader(answer, STARTING)) return answer
      await delay(START_PAUSE_MS)
    }
  }
  const answer = await readFirst(call, readPart, offerLedger(parts, call))
  if (hasHeader(answer, DEFERRED)) return await finishDeferred(parts, call, given, readPart)
  if (answer?.kind === 'error') return await send(exchange, answer)
  const first = toResponse(answer)
  const marks = readMarks(first)
  parts.writing.reportDropped(marks)
  await (marks.cause === null ? sendPage(parts, call, first, readPart) : finishRead(parts, call, given, first))
}

function checkSigned({ node }: AdapterParts, { exchange, credentials }: Call, method: string, body: Buffer): void {
  if (credentials === null) return
  const line = `${method} ${targetOf(exchange)}`
  const expiryText = exchange.header('hp-expiry')
  const expiryMs = parseReadExpiry(expiryText, chooseTime(node, expiryText))
  const signed = body.length === 0 ? Buffer.from(line) : Buffer.concat([Buffer.from(`${line}\n`), body])
  const what = `the read "${line}"${body.length === 0 ? '' : ', a line end and the body'}`
  checkSignature(credentials, encodeSignedRead(node.networkId, expiryMs, signed), what)
  exchange.shares.countUser(exchange.address, credentials.user)
}

function sendPage({ spooled }: AdapterParts, { exchange }: Call, page: HttpResponse, readPart: ReadPart) {
  const part = findPart(page.headers)
  return part === null ? sendResponse(exchange, page) : sendParts(exchange, page, part, readPart, spooled)
}

/**
 * Serves a read that the adapter has left to the server for ledgers. Its response is a local output, unless a repetition
 * with the caller's key must find it in the ledger, or this node expects to be outvoted.
 *
 * A server for reads lacks the other one's memory, and may show a user as logged out. So if no ledger answers, it stands in
 * only where the adapter had merely spared it a start, or where the caller accepts stale data. For a page that is too large,
 * it must give the same page, or show that it knows the caller.
 */
async function finishDeferred(parts: AdapterParts, call: Call, given: HttpRequest, readPart: ReadPart): Promise<void> {
  const { exchange } = call
  const budget = parts.writing.budgetOf(exchange.address)
  if (budget.left <= 0) throw tooMany(budget)
  budget.borrow(BUDGET.perRequest + encodeRequest(given).length)
  const isLocal = call.key === undefined && !parts.server.isAlone()
  const route: Header[] = isLocal ? [...call.route, [LOCAL, '1']] : call.route
  const options = { account: `pages of ${exchange.address}`, isPage: true, ...(!call.key && { remedy: 'ask again' }) }
  const running = request(parts, { ...call, route }, given.body, options)
  running.then(
    (answer) => budget.borrow((isLocal ? BUDGET.perLocalByte : 1) * (answer?.payload.length ?? 0)),
    (error: unknown) => isVoid(error) && budget.borrow(BUDGET.perVoid)
  )
  const agreed = await unlessHalted(parts, running)
  const response = agreed === null || agreed.kind === 'error' ? null : toResponse(agreed)
  const status = response?.status ?? NO_RESPONSE
  const lacksHead = exchange.method === 'HEAD' && WITHOUT_HEAD.includes(status) && !hasCredentials(given)
  const digest = headerOf(response?.headers ?? [], PAGE_DIGEST)
  if (status !== NO_RESPONSE && !lacksHead && digest === undefined) return await send(exchange, agreed)
  if (digest !== undefined) budget.borrow(BUDGET.perLocalByte * RESPONSE_BYTES_MAX)
  let answer = await readFirst(call, readPart, lacksHead || acceptsStale(exchange) ? [] : [[MAY_DEFER, 'maybe']])
  const needsMemory = hasHeader(answer, DEFERRED)
  if (needsMemory) answer = agreed === null ? null : await readFirst(call, readPart)
  const page = answer === null || answer.kind === 'error' ? null : toResponse(answer)
  if (page === null || !isSuccess(page) || readMarks(page).cause === 'state') return await send(exchange, await running)
  // If this server answers HEAD itself, the other one has meant its refusal.
  const isContradicted = lacksHead && headerOf(page.headers, HEAD_LENGTH) !== undefined
  const part = findPart(page.headers)
  // Without a length, the digest would not tell an export from one that adds the user's own rows at its end.
  const length = part === null ? page.body.length : part.length
  const isSame = (length !== null || !hasCredentials(given)) && digestOfPage(page, length) === digest
  const isProven = !needsMemory || isSame || (part !== null && (await refusesStranger(given, readPart)))
  if (isContradicted || !isProven) return await send(exchange, agreed)
  // A server that does not know the caller's session may replace or delete its cookie.
  const headers = page.headers.filter(([name]) => name !== 'set-cookie' || lacksHead)
  await sendPage(parts, call, { ...page, headers }, readPart)
}

/** A large export may hold its own time, and so never be the same twice. */
async function refusesStranger(given: HttpRequest, readPart: ReadPart): Promise<boolean> {
  const headers = given.headers.filter(([name]) => !isCredentialHeader(name))
  if (headers.length === given.headers.length) return false
  const answer = await readPart(FIRST_PART, [], { ...given, headers })
  return answer?.kind !== 'error' && toResponse(answer).status < 500 && findPart(toResponse(answer).headers) === null
}

const isSuccess = ({ status }: HttpResponse): boolean => status < 300 || status === 304

const tooMany = ({ debtMs }: { debtMs: number }): HttpError =>
  new HttpError(429, 'too_many', TOO_MANY, { retryAfterMs: debtMs + 1000 })

const isSignedOnly = ({ node }: AdapterParts, { exchange }: Call): boolean =>
  node.facts().signedOnly && exchange.integration === undefined && !node.invitesOneTimeUsers()

function offerLedger(parts: AdapterParts, call: Call): Header[] {
  const isPossible = call.credentials === null && parts.node.facts().wireVersion >= WIRE.stayingServers
  if (!isPossible || isSignedOnly(parts, call)) return []
  // A HEAD needs the server for reads, where a GET can stand in for it. To spare a start is not worth a refusal.
  const { method, address } = call.exchange
  const sparesStart =
    method !== 'HEAD' && parts.server.isRunning() && parts.writing.budgetOf(address).left > BUDGET.reserved
  return [[MAY_DEFER, sparesStart ? 'running' : 'maybe']]
}

/** Pages must not use up the rate of the address's forms. */
function submitRead(parts: AdapterParts, call: Call, body: Buffer): Promise<RequestAnswer | null> {
  const key = parseRetryKey(createRetryKey(parts.node.now(), false).text + KEY_END)
  return request(parts, call, body, { key, account: `reads of ${call.exchange.address}` })
}

/** Returns null if the request fails, or if no ledger closes for some seconds. */
async function unlessHalted({ node }: AdapterParts, running: Promise<RequestAnswer | null>) {
  const { seq } = node.facts().ledger
  const halted = delay(CLOSE_MS, null, { ref: false }).then(() => (node.facts().ledger.seq === seq ? null : running))
  return await Promise.race([running, halted]).catch((error: unknown) => {
    if (error instanceof HttpError) return null
    throw error
  })
}

/** If the server has no handler for HEAD, its GET stands in, as monitors need. A GET that writes must not. */
async function readFirst({ exchange }: Call, readPart: ReadPart, offer: Header[] = []) {
  if (exchange.method !== 'HEAD') return await readPart(FIRST_PART, offer)
  const head = await readPart(FIRST_PART, [...offer, AS_HEAD])
  if (head?.kind === 'error') return head
  const response = toResponse(head)
  if (!WITHOUT_HEAD.includes(response.status) || readMarks(response).cause !== null) return head
  const page = await readPart(FIRST_PART)
  if (page?.kind === 'error') return head
  const ofGet = toResponse(page)
  // A path that takes only HEAD, such as that of a resumable upload, means its 404.
  if (response.status === 404 && WITHOUT_HEAD.includes(ofGet.status)) return head
  const { hasAnswer, written, cause } = readMarks(ofGet)
  return hasAnswer && (cause !== null || written.length === 0) ? page : head
}

const isVoid = (error: unknown): boolean => error instanceof HttpError && error.code === 'void'

/** Serves a read that asks for a ledger. `first` is what the adapter has answered. */
async function finishRead(parts: AdapterParts, call: Call, given: HttpRequest, first: HttpResponse): Promise<void> {
  const { writing } = parts
  const { exchange, credentials, route } = call
  const { address, method, path } = exchange
  const [marks, budget] = [readMarks(first), writing.budgetOf(address)]
  const { action, weight } = chooseCourse({
    ...marks,
    method,
    headers: given.headers,
    isSigned: credentials !== null,
    isSignedOnly: isSignedOnly(parts, call),
    isLarge: measureOutput(encodeResponse(first)) > roomForAnswer(),
    leftBytes: budget.left
  })
  if (action === 'answer') return await sendResponse(exchange, withoutNewIds(first))
  const explain = (text: string) => (marks.isUntried ? text : `${text}. ${describeWrites(marks.written)}`)
  if (action === 'refuse signed') throw new HttpError(405, 'wrong_method', explain(SIGNED_WRITE))
  if (action === 'refuse unsigned') throw new HttpError(403, 'signed_only', explain(SIGNED_ONLY))
  if (action === 'refuse many') throw tooMany(budget)
  // A mere cookie must not take from what is kept for writes, however large its page is.
  const charge = (bytes: number) =>
    budget.borrow(Math.min(weight * bytes, action === 'ledger' ? Infinity : Math.max(0, budget.left - BUDGET.reserved)))
  charge(BUDGET.perRequest + encodeRequest(given).length + first.body.length)
  const own = headerOf(first.headers, SAVES_LATE[0]) === undefined ? route : [...route, SAVES_LATE]
  const submit = () => submitRead(parts, { ...call, route: own }, given.body)
  // A server that has restarted alone may differ once, and then all restart. Browsers do not repeat a void request, so
  // the node does. A caller's key must go on naming the one attempt.
  const running = submit().catch((error: unknown) => {
    if (!isVoid(error) || action !== 'ledger' || call.key !== undefined) throw error
    charge(BUDGET.perVoid)
    return submit()
  })
  running.then(
    (answer) => charge(Math.max(0, (answer?.payload.length ?? 0) - first.body.length)),
    (error: unknown) => {
      if (!isVoid(error)) return
      writing.reportVoid(path, marks)
      charge(BUDGET.perVoid)
    }
  )
  if (action === 'ledger') return await send(exchange, await running)
  const answer = await unlessHalted(parts, running)
  await (answer === null ? sendResponse(exchange, first) : send(exchange, answer))
}

function hasHeader(answer: RequestAnswer | null, wanted: Header): boolean {
  if (answer === null || answer.kind === 'error') return false
  return toResponse(answer).headers.some(([name, value]) => name === wanted[0] && value === wanted[1])
}
