/**
 * Answers what Node.js cannot parse as an HTTP request. By itself, it would send a status without a body, of which curl
 * prints nothing. No response object exists for such a request, so the answer is written to the socket.
 */
import { STATUS_CODES } from 'node:http'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { badRequest, HttpError } from './errors.ts'
import { API_HEADERS } from './router.ts'

const LENGTH = 'send one Content-Length with the number of bytes, or else Transfer-Encoding: chunked'
const ADDRESS =
  'the address has a space, a control character or a non-ASCII character: percent-encode it, as `curl -G --data-urlencode` does'

/** By the codes of llhttp, the parser of Node.js. */
const REASONS: Record<string, string> = {
  HPE_INVALID_URL: ADDRESS,
  // The parser takes what follows a space for the version.
  HPE_INVALID_CONSTANT: ADDRESS,
  HPE_INVALID_METHOD: 'the request does not begin with an HTTP method, such as GET; this port speaks HTTP/1.1',
  HPE_INVALID_VERSION: 'this port speaks HTTP/1.1',
  HPE_PAUSED_H2_UPGRADE: 'this port speaks HTTP/1.1',
  HPE_INVALID_HEADER_TOKEN: 'a header has a character that is not allowed there',
  HPE_INVALID_CONTENT_LENGTH: LENGTH,
  HPE_UNEXPECTED_CONTENT_LENGTH: LENGTH,
  HPE_INVALID_TRANSFER_ENCODING: LENGTH,
  HPE_INVALID_EOF_STATE: 'the connection closed in the middle of the request: is its Content-Length too large?'
}

/**
 * Returns null for a failure of the connection itself.
 *
 * @param awaitsAnswer an earlier request of the connection is unanswered, and its caller will take this for the answer
 */
export function explainMalformed(error: Error, awaitsAnswer: boolean): HttpError | null {
  const code = errorCodeOf(error) ?? ''
  if (code !== 'ERR_HTTP_REQUEST_TIMEOUT' && !code.startsWith('HPE_')) return null
  if (awaitsAnswer) {
    const reason =
      'what follows this request is not a valid request: is its Content-Length too small? That counts bytes'
    return new HttpError(400, 'bad_request', reason, { effect: 'unknown' })
  }
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') return new HttpError(408, 'slow_body', 'the headers did not arrive in time')
  if (code === 'HPE_HEADER_OVERFLOW')
    return new HttpError(431, 'too_large', 'the address and the headers are too long: POST a long message as the body')
  return badRequest(REASONS[code] ?? `the request is not valid HTTP (${error.message})`)
}

export function formatRefusal({ status, code, message, details }: HttpError): string {
  const body = `${JSON.stringify({ error: code, effect: details.effect ?? 'refused', reason: message })}\n`
  const own = { Connection: 'close', 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) }
  const headers = [...Object.entries(own), ...API_HEADERS].map(([name, value]) => `${name}: ${value}\r\n`)
  return `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${headers.join('')}\r\n${body}`
}
