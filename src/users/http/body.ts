/**
 * Reads and decompresses the body of an HTTP request for `Exchange`. Its size, its number of chunks and its minimum
 * speed are limited, which defends against oversized uploads, gzip bombs and slow senders.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { createGunzip } from 'node:zlib'
import type { Signal } from '../../base/util/light-signal.ts'
import { setExtensibleTimeout, TimeCredit } from '../../base/util/rates/pace.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { fragmentsMax, type UserLimits } from '../../config/user-limits.ts'
import { badRequest, HttpError } from './errors.ts'

export interface BodyOptions {
  limits: UserLimits
  /** Ends the reading with its reason. */
  signal: Signal
  /** Called whenever the body takes more memory. */
  onGrown(bytes: number): void
}

/** A body has its connection to itself, so it must reach half of what TCP carries on the slowest link. */
const BYTES_PER_MS = 3
const DISCARDED_CHUNKS_PER_TURN = 1024
const NO_BYTES = Buffer.alloc(0)

const tooLarge = (bytes: number) =>
  new HttpError(413, 'too_large', `a body may have at most ${bytes} bytes at this node (pubmaxsize): send less`)

/** Refuses a body by its headers alone, before the caller is asked for it. @throws HttpError */
export function checkBodyHeaders(
  { headers }: IncomingMessage,
  { messageBytes }: Pick<UserLimits, 'messageBytes'>,
  isVerbatim = false
): void {
  if (Number(headers['content-length']) > messageBytes) throw tooLarge(messageBytes)
  const isKnown = isVerbatim || isGzip(headers) || /^(identity)?$/i.test(headers['content-encoding'] ?? '')
  if (isKnown && /^(chunked)?$/i.test(headers['transfer-encoding'] ?? '')) return
  const reason = 'the node supports only "Content-Encoding: gzip": use that, or send the body uncompressed'
  throw new HttpError(415, 'encoded_body', reason, { headers: { 'Accept-Encoding': 'gzip' } })
}

export const hasBody = ({ headers }: IncomingMessage): boolean =>
  Number(headers['content-length']) > 0 || headers['transfer-encoding'] !== undefined

export const isGzip = (headers: IncomingHttpHeaders): boolean => /^(x-)?gzip$/i.test(headers['content-encoding'] ?? '')

/** Node.js reads up to 2 MB of a socket in one turn of the event loop, which takes seconds if the chunks are tiny. */
export function discardBody(request: IncomingMessage): void {
  let chunks = 0
  const count = (): void => {
    if (++chunks % DISCARDED_CHUNKS_PER_TURN !== 0) return
    request.pause()
    setImmediate(() => request.resume())
  }
  request.on('data', count).resume()
}

/** Unpacks piece by piece, and stops at the limit of any body. Rejects with an HttpError. */
export async function unpackBody(packed: Buffer, { limits, signal, onGrown }: BodyOptions): Promise<Buffer> {
  const pieces: Buffer[] = []
  let length = 0
  try {
    for await (const piece of createGunzip().end(packed) as AsyncIterable<Buffer>) {
      length += piece.length
      if (length > limits.messageBytes) throw tooLarge(limits.messageBytes)
      onGrown(piece.length)
      signal.throwIfAborted()
      pieces.push(piece)
    }
  } catch (error) {
    if (error instanceof HttpError) throw error
    throw badRequest(`the body is not gzip (${messageOf(error)}): compress it, or leave out Content-Encoding`)
  }
  return Buffer.concat(pieces)
}

/**
 * Memory grows with what has arrived, not with what was announced. Rejects with an HttpError.
 *
 * @param partBytes reads only this much, and leaves the rest of the body for another call
 */
export function readBody(
  request: IncomingMessage,
  { limits, signal, onGrown }: BodyOptions,
  partBytes = Number.POSITIVE_INFINITY
): Promise<Buffer> {
  const { messageBytes, pingMs } = limits
  const most = Math.min(partBytes, Number(request.headers['content-length'] ?? messageBytes))
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    let body = NO_BYTES
    let length = 0
    let pieces = 0
    const end = (error?: unknown): void => {
      cancelTimer()
      signal.removeEventListener('abort', abort)
      request.off('data', take).off('end', end).pause()
      if (error === undefined) resolve(body.subarray(0, length))
      else reject(error)
    }
    const take = (arrived: Buffer): void => {
      const piece = arrived.length > partBytes - length ? arrived.subarray(0, partBytes - length) : arrived
      if (length + piece.length > messageBytes) return void end(tooLarge(messageBytes))
      credit.earn(piece.length, performance.now())
      pieces += 1
      if (pieces > fragmentsMax(messageBytes))
        return void end(badRequest('the body has too many chunks: send larger ones'))
      if (length + piece.length > body.length) {
        const grown = Buffer.allocUnsafeSlow(Math.min(most, 2 * (length + piece.length)))
        body.copy(grown, 0, 0, length)
        onGrown(grown.length - body.length)
        body = grown
      }
      length += piece.copy(body, length)
      if (piece === arrived) return
      end()
      request.unshift(arrived.subarray(piece.length))
    }
    const abort = (): void => end(signal.reason)
    const credit = new TimeCredit(2 * pingMs, performance.now() + 2 * pingMs, BYTES_PER_MS)
    const tooSlow = (): void =>
      end(new HttpError(408, 'slow_body', `the body is arriving at less than ${BYTES_PER_MS} kB/s: send it again`))
    const cancelTimer = setExtensibleTimeout(tooSlow, 2 * pingMs, () => credit.untilMs - performance.now())
    signal.addEventListener('abort', abort)
    request.on('data', take).on('end', end).resume()
  })
}
