/**
 * Builds the answer to an HTTP message: either the server's response with its headers filtered, or the adapter's own
 * error response.
 */
import { Refusal } from '../../sdk/node/api.ts'
import { running } from '../../sdk/node/ledger-secrets.ts'
import { measureOutput, roomForAnswer } from '../budget.ts'
import type { Miss, Received } from './exchange.ts'
import { agreeableHeaders, headerOf, hostOf } from './headers.ts'
import {
  encodeResponse,
  HEAD_BYTES_MAX,
  HEAD_LENGTH,
  type Header,
  type HttpRequest,
  parseResponse,
  RESPONSE_BYTES_MAX
} from './message.ts'

/** A response of the adapter itself. */
export function ownResponse(status: number, text: string, ...headers: Header[]): Buffer {
  const type: Header = ['content-type', 'text/plain; charset=utf-8']
  return encodeResponse({ status, headers: [type, ...headers], body: Buffer.from(`${text}\n`) })
}

/**
 * Ends a request of a ledger that has had no effect. Clients and receipts would take any answer but an error for a success.
 * Below wire version 11, it returns the response, because a node of release 0.13 would turn the error into a 422.
 *
 * @throws Refusal whose text is the response that a node sends to a caller over HTTP
 */
export function refuse(status: number, text: string, ...headers: Header[]): Buffer {
  const response = ownResponse(status, text, ...headers)
  if (running.facts?.httpRefusals === 1) throw new Refusal(response.toString())
  return response
}

export function describeMiss(miss: Miss, timeout: number): [status: number, text: string] {
  if (miss === 'time') return [504, `the server took more than ${timeout} s`]
  if (miss === 'size') return [502, `the response has more than ${RESPONSE_BYTES_MAX} bytes`]
  if (miss === 'unread')
    return [502, 'the server accepted the body, but stopped reading it: let it respond after reading']
  return [502, 'the server ended, or gave no valid response']
}

/**
 * Encodes the server's response in the form that all nodes can agree on. One that the node could not parse counts as
 * `broken`.
 *
 * @param own the adapter's headers for the node
 */
export function toMessage(response: Received | Miss, request: HttpRequest, own: Header[] = []): Buffer | Miss {
  if (typeof response === 'string') return response
  if (response.isCut) return 'size'
  const headers = agreeableHeaders(response.headers, hostOf(request.headers))
  const length: Header[] =
    request.method === 'HEAD' ? [[HEAD_LENGTH, headerOf(response.headers, 'content-length') ?? '-']] : []
  const message = encodeResponse({ ...response, headers: [...own, ...length, ...headers] })
  try {
    parseResponse(message)
    return message
  } catch {
    return 'broken'
  }
}

/** Measures a read's response as a ledger would. The first test spares most pages the work. */
export function fitsLedger(response: Received, request: HttpRequest): boolean {
  if (2 * (response.body.length + HEAD_BYTES_MAX) <= roomForAnswer()) return true
  const message = toMessage(response, request)
  return message !== 'size' && (typeof message === 'string' || measureOutput(message) <= roomForAnswer())
}
