/** Handles the headers with which a client revalidates a file or resumes its download. */
import { fresh, preconditionFailed } from 'fresh'
import { parse as parseRange } from 'range-parser'
import { HttpError } from './errors.ts'
import type { Exchange } from './exchange.ts'

const versionOf = (etag: string) => ({ getHeader: (name: string) => (name === 'etag' ? etag : undefined) })

/** Whether `If-None-Match` names this version. */
export function isCached(exchange: Exchange, etag: string): boolean {
  return fresh({ 'if-none-match': exchange.header('if-none-match') }, versionOf(etag))
}

/** Firefox resumes a download with `If-Match` in place of `If-Range`, and could otherwise mix two versions. @throws HttpError */
export function checkIfMatch(exchange: Exchange, etag: string): void {
  if (!preconditionFailed({ 'if-match': exchange.header('if-match') }, versionOf(etag))) return
  throw new HttpError(412, 'file_changed', 'the file is not the version that If-Match names: get all of it again')
}

/** Returns null for the whole file, which also answers a malformed range and a request for several. */
export function findRange(exchange: Exchange, bytes: number, etag: string): { start: number; end: number } | null {
  const header = exchange.header('range') ?? ''
  const [, first, last] = /^bytes=(\d*)-(\d*)$/.exec(header) ?? []
  if ((!first && !last) || bytes === 0 || (exchange.header('if-range') ?? etag) !== etag) return null
  if (first === '' && Number(last) >= bytes) return null
  const [range] = parseRange(bytes, header).ranges
  if (range !== undefined) return range
  const headers = { 'Content-Range': `bytes */${bytes}` }
  throw new HttpError(416, 'bad_range', `the file has ${bytes} bytes: ask for a range within them`, { headers })
}
