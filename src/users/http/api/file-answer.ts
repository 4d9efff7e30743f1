/** Sends a download from `/v1/read`, with support for ranges and ETags. See protocols/files.md. */
import { createHash } from 'node:crypto'
import { type FileHead, PART_BYTES } from '../../../base/codec/file-parts.ts'
import { type Download, DownloadRefused } from '../../reads/download.ts'
import { ReadError } from '../../reads/types.ts'
import { HttpError } from '../errors.ts'
import type { Exchange } from '../exchange.ts'
import { checkIfMatch, findRange, isCached } from '../ranges.ts'
import { contractError } from './answers.ts'
import { headersOfFile } from './file-headers.ts'
import { errorOfRead } from './outcomes.ts'

export function errorOfDownload(error: unknown): unknown {
  if (error instanceof DownloadRefused) return contractError(error.payload)
  return error instanceof ReadError ? errorOfRead(error) : error
}

export async function sendFile(exchange: Exchange, download: Download): Promise<void> {
  const { head } = download
  const etag = etagOf(head)
  // The contract is asked again before a browser uses its copy, and no shared cache keeps one.
  const validators = { 'Accept-Ranges': 'bytes', 'Cache-Control': 'private, no-cache', ETag: etag }
  const isGet = exchange.method !== 'POST'
  if (isGet) checkIfMatch(exchange, etag)
  if (isGet && isCached(exchange, etag)) return await exchange.send(304, validators)
  const range = isGet ? findRange(exchange, head.size, etag) : null
  const start = range?.start ?? 0
  const end = range === null ? head.size : range.end + 1
  const begin = (): void =>
    exchange.begin(range === null ? 200 : 206, {
      ...validators,
      ...headersOfFile(head),
      'Content-Length': end - start,
      ...(range && { 'Content-Range': `bytes ${start}-${end - 1}/${head.size}` })
    })
  if (exchange.method === 'HEAD' || head.size === 0) return begin()
  const betweenPieces = async (): Promise<void> => {
    // A download ends when its token is revoked.
    if (exchange.integration !== undefined) exchange.ending.throwIfAborted()
    await download.checkConsent()
  }
  const write = (bytes: Uint8Array): Promise<boolean> => {
    // The head waits for the first part, so that a failure can still be explained.
    if (exchange.status === null) begin()
    return exchange.write(bytes, betweenPieces, download.content?.length)
  }
  const step = download.content?.length ?? PART_BYTES
  try {
    for (let at = start; at < end; at += step)
      if (!(await download.lend(at, Math.min(at + step, end), write))) return exchange.terminate()
  } catch (thrown) {
    const error = errorOfDownload(thrown)
    if (exchange.status === null || !(error instanceof HttpError)) throw error
    // The caller sees that bytes are missing, and can go on with a range.
    exchange.terminate()
  }
}

function etagOf({ name, type, size, hash }: FileHead): string {
  const tag = createHash('sha256').update(JSON.stringify([name, type, size, hash]))
  return `"${tag.digest('hex').slice(0, 32)}"`
}
