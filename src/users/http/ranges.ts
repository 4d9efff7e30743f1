/** Handles the headers `Range`, `If-Range` and `If-Match`, with which a client resumes a download. */
import parseRange from 'range-parser'
import { HttpError } from './errors.ts'
import type { Exchange } from './exchange.ts'

/** Firefox resumes a download with `If-Match` in place of `If-Range`, and could otherwise mix two versions. @throws HttpError */
export function checkIfMatch(exchange: Exchange, etag: string): void {
  const tags = (exchange.header('if-match') ?? '*').split(',').map((tag) => tag.trim())
  if (tags.includes('*') || (!etag.startsWith('W/') && tags.includes(etag))) return
  throw new HttpError(412, 'file_changed', 'the file is not the version that If-Match names: get all of it again')
}

/** Returns null for the whole file, which also answers a malformed range and a request for several. */
export function findRange(exchange: Exchange, bytes: number, etag: string): { start: number; end: number } | null {
  const header = exchange.header('range') ?? ''
  const [, first, last] = /^bytes=(\d*)-(\d*)$/.exec(header) ?? []
  if ((!first && !last) || bytes === 0 || (exchange.header('if-range') ?? etag) !== etag) return null
  if (first === '' && Number(last) >= bytes) return null
  const ranges = parseRange(bytes, header)
  if (typeof ranges !== 'number') return ranges[0] ?? null
  const headers = { 'Content-Range': `bytes */${bytes}` }
  throw new HttpError(416, 'bad_range', `the file has ${bytes} bytes: ask for a range within them`, { headers })
}
