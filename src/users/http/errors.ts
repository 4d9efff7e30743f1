/** The error that HTTP handlers throw. Its `effect` tells the caller whether the request may have run. */

import type { OutgoingHttpHeaders } from 'node:http'
import type { UserDuty } from '../server/conditions.ts'

/**
 * What became of a request that has no answer.
 * - `refused`: this attempt started nothing. That says nothing of earlier attempts.
 * - `none`: no attempt had an effect, and none ever will.
 * - `unknown`: it may have run, or may still run.
 * - `executed`: it ran.
 */
export type Effect = 'refused' | 'none' | 'unknown' | 'executed'

export interface HttpErrorDetails {
  /** Defaults to `refused`. */
  effect?: Effect
  /** Set if the caller is not at fault, so that a condition which breaks this duty explains the error. */
  duty?: UserDuty
  retryAfterMs?: number
  headers?: OutgoingHttpHeaders
}

/** A refusal, which the router sends as JSON. The message says what is wrong, and what to do. */
export class HttpError extends Error {
  readonly status: number
  readonly code: string
  readonly details: HttpErrorDetails
  override readonly name = 'HttpError'

  constructor(status: number, code: string, message: string, details: HttpErrorDetails = {}) {
    super(message)
    this.status = status
    this.code = code
    this.details = details
  }
}

export const badRequest = (reason: string): HttpError => new HttpError(400, 'bad_request', reason)

export const stopping = (): HttpError =>
  new HttpError(503, 'stopping', 'the node is stopping: ask another node', { retryAfterMs: 1000 })
