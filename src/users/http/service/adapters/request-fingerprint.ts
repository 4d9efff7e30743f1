/**
 * When an HTTP request arrives with an Idempotency-Key that was used before, its fingerprint shows whether it is a
 * retry or a different request. A retry gets the first response, and a different request is refused.
 */

import { createHash } from 'node:crypto'
import type { HttpRequest } from '../../../../adapters/http/message.ts'

/** These headers describe how a request was sent, and may change when the caller retries at another node. */
const TRANSPORT_HEADERS = /^(host|origin|referer|user-agent|accept-encoding|x-forwarded-proto|hp-caller|hp-saves-late)$/
const BOUNDARY = /^(multipart\/.*?;\s*)boundary=(?:"([^"]+)"|([^\s;]+))/i

/**
 * Hashes a request. It ignores Host, Origin and similar headers, the order of headers, and the multipart boundary,
 * which each attempt chooses afresh.
 */
export function fingerprintOfRequest({ method, target, headers, body }: HttpRequest): Uint8Array {
  const [, , quoted, plain] = BOUNDARY.exec(headers.find(([name]) => name === 'content-type')?.[1] ?? '') ?? []
  const boundary = quoted ?? plain
  const kept = headers
    .filter(([name]) => !TRANSPORT_HEADERS.test(name))
    .map(([name, value]) => `${name}: ${name === 'content-type' ? value.replace(BOUNDARY, '$1') : value}`)
  const text = body.toString('latin1')
  const parts = boundary === undefined ? [text] : text.split(`--${boundary}`)
  const hash = createHash('sha256').update(
    JSON.stringify([method, target, kept.sort(), parts.map(({ length }) => length)])
  )
  return hash.update(parts.join(''), 'latin1').digest()
}
