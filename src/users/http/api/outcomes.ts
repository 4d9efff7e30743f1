/**
 * Maps the failures of requests and reads to HTTP errors. The status tells the caller whether a retry is safe: after a
 * 4xx or 503 this attempt had no effect, while after a 500 or 504 the request may have run.
 */
import { JOBS_RUNNING } from '../../../base/model/jobs.ts'
import type { ReadError } from '../../reads/types.ts'
import type { Answered, Outcome } from '../../requests/types.ts'
import { HttpError } from '../errors.ts'

const RETRY = { retryAfterMs: 1000 }
/** Any other refusal is transient and specific to this node, and gets 503. */
const STATUS_OF_REFUSAL: Record<string, number> = {
  malformed: 400,
  other_network: 400,
  expiry_too_far: 400,
  bad_signature: 401,
  too_large: 413,
  key_reused: 422,
  contract_error: 422,
  too_many: 429
}
const STATUS_OF_READ = { off: 501, busy: 503, unavailable: 503, failed: 502 }

/** @param repeat says how to repeat the request safely */
export function errorOfOutcome(outcome: Exclude<Outcome, Answered>, repeat: string): HttpError {
  const { code, reason } = outcome
  const duty = 'requests'
  if (outcome.status === 'refused') {
    const status = STATUS_OF_REFUSAL[code] ?? 503
    if (status === 429) return new HttpError(status, code, reason, { retryAfterMs: outcome.retryAfterMs ?? 0 })
    return new HttpError(
      status,
      code,
      reason,
      status === 503 ? { duty, retryAfterMs: outcome.retryAfterMs ?? RETRY.retryAfterMs } : {}
    )
  }
  const headers = outcome.seq === undefined ? {} : { 'HP-Ledger': outcome.seq }
  if (outcome.status === 'not_executed') {
    const check = code === 'expired' && !reason.endsWith(JOBS_RUNNING) ? 'check your clock, and ' : ''
    const remedy = `It had no effect: ${check}send it as a new request`
    return new HttpError(code === 'expired' ? 410 : 409, code, `${reason}. ${remedy}`, {
      duty,
      effect: 'none',
      headers
    })
  }
  return new HttpError(504, code, `${reason}. It may have run: ${repeat}`, {
    duty,
    effect: 'unknown',
    headers,
    ...RETRY
  })
}

export function errorOfRead({ code, message }: ReadError): HttpError {
  const status = STATUS_OF_READ[code]
  return new HttpError(status, `read_${code}`, message, { duty: 'reads', ...(status === 503 && RETRY) })
}
