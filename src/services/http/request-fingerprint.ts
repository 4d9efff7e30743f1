/** Tells a repeated web request from another one with the same Idempotency-Key. */
import { createHash } from 'node:crypto'
import type { HttpRequest } from '../../adapters/http/message.js'

/** These say how a request came, and change when the caller turns to another node. */
const OF_THE_WAY = /^(host|origin|referer|user-agent|x-forwarded-proto)$/
const BOUNDARY = /^(multipart\/.*?;\s*)boundary=(?:"([^"]+)"|([^\s;]+))/i

/** A hash of the request without its way, the order of its headers, and the boundary that each attempt chooses for a form. */
export function fingerprintOfRequest({ method, target, headers, body }: HttpRequest): Uint8Array {
  const [, , quoted, plain] = BOUNDARY.exec(headers.find(([name]) => name === 'content-type')?.[1] ?? '') ?? []
  const boundary = quoted ?? plain
  const kept = headers
    .filter(([name]) => !OF_THE_WAY.test(name))
    .map(([name, value]) => `${name}: ${name === 'content-type' ? value.replace(BOUNDARY, '$1') : value}`)
  const text = body.toString('latin1')
  const parts = boundary === undefined ? [text] : text.split(`--${boundary}`)
  const hash = createHash('sha256').update(
    JSON.stringify([method, target, kept.sort(), parts.map(({ length }) => length)])
  )
  return hash.update(parts.join(''), 'latin1').digest()
}
