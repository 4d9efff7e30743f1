/**
 * The errors of the network layer: `NetworkError` for its own operations, and `RequestError` for a request to a peer.
 */

import { CodedError } from '../base/util/coded-error.ts'
import { messageOf } from '../base/util/thrown.ts'

export type NetworkErrorCode =
  | 'port-in-use'
  | 'listen-failed'
  | 'bad-key'
  | 'bad-address'
  | 'too-large'
  | 'not-started'
  | 'refused'
  | 'store-failed'
  | 'not-installed'
  | 'not-connected'
  | 'unreachable'

/** An error of the network layer; `code` says which, the message is a sentence for the operator. */
export class NetworkError extends CodedError<NetworkErrorCode> {
  override readonly name = 'NetworkError'
}

const REQUEST_ERROR_CODES = [
  'not-connected',
  'timeout',
  'too-large',
  'refused',
  'rate-limited',
  'unsupported',
  'closed',
  'bad-response',
  'failed'
] as const

export type RequestErrorCode = (typeof REQUEST_ERROR_CODES)[number]

/**
 * Why a request had no answer. 'refused': the peer's handler declined, and the message has its reason. 'failed': the
 * peer's handler threw an error. 'closed': the stream or connection was closed, or the caller's signal was aborted.
 */
export class RequestError extends Error {
  override readonly name = 'RequestError'
  readonly code: RequestErrorCode

  constructor(code: RequestErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause })
    this.code = code
  }
}

export function isRequestErrorCode(code: string): code is RequestErrorCode {
  return (REQUEST_ERROR_CODES as readonly string[]).includes(code)
}

/** Joins the errors of all addresses that libp2p tried. */
export function describeDialError(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(describeDialError).join('; ').slice(0, 300)
  // Node.js appends the socket's own address, which is empty after a failed dial.
  return messageOf(error)
    .replace(/ - Local \([^)]*\)/g, '')
    .slice(0, 300)
}
