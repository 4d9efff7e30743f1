/**
 * HTTP requests and responses as messages of a contract, as protocols/adapters.md specifies them. The node's route and the
 * adapter both read them with this file, and neither trusts the other.
 */
import { hash } from 'node:crypto'

/** The name is in lower case. */
export type Header = [name: string, value: string]

export interface HttpRequest {
  method: string
  /** The path with its query. */
  target: string
  headers: Header[]
  body: Buffer
  /** Takes the place of `body` if that was too large for a message (uploaded-bodies.ts). */
  upload?: StoredBody | undefined
  /** The message has the header `LOCAL`. */
  isLocal?: boolean
}

export interface StoredBody {
  size: number
  read(start: number, end: number): Buffer
}

export interface HttpResponse {
  status: number
  headers: Header[]
  body: Buffer
}

export class HttpMessageError extends Error {
  override readonly name = 'HttpMessageError'
}

/** This leaves room beside the largest head that the node's port takes. */
export const HEAD_BYTES_MAX = 48 * 1024
/** Large enough that an upload of the size that a new node accepts can be downloaded again. */
export const RESPONSE_BYTES_MAX = 6 * 1024 * 1024
const HEADERS_MAX = 100
/** The read server sets this response header while it is starting. The node then repeats the read. */
export const STARTING: Header = ['hp-adapter', 'starting']
/**
 * The read server sets this one for a path of the option `writes`. The node then sends the request through a ledger.
 */
export const WRITES: Header = ['hp-adapter', 'writes']

/**
 * The read server adds this to a refusal if the read has saved after its response. The node copies it into the request, whose ledger
 * then waits for that save as for one of a POST.
 */
export const SAVES_LATE: Header = ['hp-saves-late', '1']

/**
 * With this header of a read, the node says that it would send the request to a ledger instead. The value is `running` if
 * the server for ledgers needs no start. The adapter takes the offer by `WRITES` and `DEFERRED`.
 */
export const MAY_DEFER = 'hp-may-defer'
export const DEFERRED: Header = ['hp-deferred', '1']
/**
 * With this header of a deferred read, the node asks to get the response as a local output, on which nodes need not agree.
 * The answer then has only the status, and this header with that output's index.
 */
export const LOCAL = 'hp-local'
/** A local output has this header if it stands for a page that is too large. Its value is that of `digestOfPage`. */
export const PAGE_DIGEST = 'hp-page-digest'
/** The first part of a response always has this much. */
const DIGESTED_BYTES = 2 * 1024 * 1024

/** @param length of the whole body, if it is known */
export const digestOfPage = ({ status, body }: HttpResponse, length: number | string | null = null): string =>
  `${status} ${length} ${hash('sha256', body.subarray(0, DIGESTED_BYTES))}`

/** The node asks for HEAD in a read by a GET with this header. */
export const AS_HEAD: Header = ['hp-method', 'HEAD']
/** The response to HEAD has this header in the place of `Content-Length`, which no message holds. */
export const HEAD_LENGTH = 'hp-length'

/** With this header of a read, the node asks for a part of the response (see parts.ts). Its value is a cursor. */
export const PART = 'hp-part'
export const FIRST_PART = 'first'

/** A cursor may end with the name of a file that has the whole body (response-spool.ts). */
export const SPOOL_NAME = /~([0-9a-f]{32})$/
export const SPOOL_BYTES_MAX = 128 * 1024 * 1024

/** What the read server says about a response that holds only a part of the body. */
export interface PartFacts {
  /** The length of the whole body, if it is known. */
  length: number | null
  /** The cursor of the next part, or null after the last. */
  next: string | null
}

export const encodePart = ({ length, next }: PartFacts): Header => [
  'hp-adapter',
  `part ${length ?? '-'} ${next ?? '-'}`
]

/** Returns null for a response that is whole. */
export function findPart(headers: Header[]): PartFacts | null {
  const text = headers.find(([name]) => name === 'hp-adapter')?.[1] ?? ''
  const [, length, next] = /^part (\d{1,15}|-) ([!-~]{1,256})$/.exec(text) ?? []
  if (length === undefined || next === undefined) return null
  return { length: length === '-' ? null : Number(length), next: next === '-' ? null : next }
}

/** The methods that IANA's registry marks as safe. They are reads, and all others go through a ledger. */
export const SAFE_METHODS = ['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PROPFIND', 'REPORT', 'SEARCH', 'QUERY']

export const isSafe = (method: string): boolean => SAFE_METHODS.includes(method)

/** CONNECT asks for a tunnel, which has no response that ends. */
const REQUEST_LINE = /^(?!CONNECT )([A-Z][A-Z_-]{0,31}) (\/[!-~]*)(?: |\r?$)/
const STATUS_LINE = /^HTTP ([2-5]\d\d)\r?$/
const HEADER_LINE = /^([\w!#$%&'*+.^`|~-]+):([\t -~\x80-\xff]*)\r?$/
const LF = 0x0a

/** These describe one connection, or where a message ends. Each hop sets its own, so that none can be misled about them. */
const OF_CONNECTION =
  /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|expect|content-length|http2-settings)$/

export const isOfConnection = (name: string): boolean => OF_CONNECTION.test(name)

/** Turns Node's flat list of names and values into headers. */
export function pairUp(raw: readonly string[]): Header[] {
  return raw.flatMap((name, at): Header[] => (at % 2 === 0 ? [[name.toLowerCase(), raw[at + 1] ?? '']] : []))
}

function lineAt(bytes: Buffer, start: number): { line: string; next: number } {
  const found = bytes.indexOf(LF, start)
  const end = found < 0 ? bytes.length : found
  if (end > HEAD_BYTES_MAX) throw new HttpMessageError(`its head has more than ${HEAD_BYTES_MAX} bytes`)
  return { line: bytes.toString('latin1', start, end), next: end + 1 }
}

/** Unlike `trim`, this leaves the byte A0, which ends letters of UTF-8. */
function trimBlanks(text: string): string {
  const isBlank = (at: number) => text[at] === ' ' || text[at] === '\t'
  let start = 0
  let end = text.length
  while (start < end && isBlank(start)) start++
  while (end > start && isBlank(end - 1)) end--
  return text.slice(start, end)
}

function readRest(bytes: Buffer, start: number): { headers: Header[]; body: Buffer } {
  const headers: Header[] = []
  let at = start
  for (let count = 0; at < bytes.length; count++) {
    const { line, next } = lineAt(bytes, at)
    at = next
    if (line === '' || line === '\r') break
    const [, name, value = ''] = HEADER_LINE.exec(line) ?? []
    if (name === undefined) throw new HttpMessageError(`its header ${count + 1} is not "name: value"`)
    if (count >= HEADERS_MAX) throw new HttpMessageError(`it has more than ${HEADERS_MAX} headers`)
    if (!isOfConnection(name.toLowerCase())) headers.push([name.toLowerCase(), trimBlanks(value)])
  }
  return { headers, body: bytes.subarray(at) }
}

/** The short form of a request has no headers, so the content type is guessed from the first byte of the body. */
function guessType(body: Buffer): Header[] {
  if (body.length === 0) return []
  const isJson = body[0] === 0x7b || body[0] === 0x5b
  return [['content-type', isJson ? 'application/json' : 'application/x-www-form-urlencoded']]
}

/** Reads a whole request, or the short form `POST /path body`. @throws HttpMessageError */
export function parseRequest(bytes: Buffer): HttpRequest {
  const [first = ''] = bytes.toString('latin1', 0, HEAD_BYTES_MAX).split('\n', 1)
  const [start, method, target] = REQUEST_LINE.exec(first) ?? []
  if (start === undefined || method === undefined || target === undefined || start.length === HEAD_BYTES_MAX)
    throw new HttpMessageError('it must begin with a method and a path, as in GET / or POST /notes {"text":"hi"}')
  if (!start.endsWith(' ') || /^HTTP\/1\.[01]\r?$/.test(first.slice(start.length)))
    return { method, target, ...readRest(bytes, first.length + 1) }
  const body = bytes.subarray(start.length)
  return { method, target, headers: guessType(body), body }
}

/** @throws HttpMessageError */
export function parseResponse(bytes: Buffer): HttpResponse {
  const { line, next } = lineAt(bytes, 0)
  const status = STATUS_LINE.exec(line)?.[1]
  if (status === undefined) throw new HttpMessageError('it must begin with a status from 200 to 599, as in HTTP 200')
  return { status: Number(status), ...readRest(bytes, next) }
}

function encode(first: string, { headers, body }: Pick<HttpRequest, 'headers' | 'body'>): Buffer {
  const lines = headers.flatMap(([name, value]) => (isOfConnection(name) ? [] : `${name}: ${value}\n`))
  return Buffer.concat([Buffer.from(`${first}\n${lines.join('')}\n`, 'latin1'), body])
}

export const encodeRequest = (request: HttpRequest): Buffer =>
  encode(`${request.method} ${request.target} HTTP/1.1`, request)

export const encodeResponse = (response: HttpResponse): Buffer => encode(`HTTP ${response.status}`, response)
