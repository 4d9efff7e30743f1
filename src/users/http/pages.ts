/**
 * The static file server for the web page that a program ships in `bin/hp-public/`. It supports ETags, ranges and
 * compression. A deep link, which is a route of a single-page application that has no file, gets the application's
 * HTML. See protocols/http.md, "The page".
 */

import { lookup } from 'mrmime'
import { orElse } from '../../base/util/thrown.ts'
import { CompressedFiles, chooseCoding, isCompressible } from './compression.ts'
import type { Exchange } from './exchange.ts'
import { hasHashedName } from './hashed-names.ts'
import { checkIfMatch, findRange, isCached } from './ranges.ts'
import type { HttpFallback, PageFile } from './types.ts'

/** A download holds this much memory, and no file descriptor, while it waits for its reader. */
const PIECE_BYTES = 64 * 1024
const CACHE_FOREVER = 'public, max-age=31536000, immutable'
const UNKNOWN_TYPE = 'application/octet-stream'
const PAGE_HEADERS = {
  'X-Content-Type-Options': 'nosniff',
  // A page signs with its user's key, so no foreign site may frame it and steer the clicks.
  'X-Frame-Options': 'SAMEORIGIN'
}

/** @param names a path below the page's folder, as `namesOf` gives it */
export type FindPageFile = (names: string[]) => Promise<PageFile | 'folder' | null>

/** Returns null for a path that names no visible file within a folder. */
export function namesOf(path: string): string[] | null {
  const escaped = path.replace(/\/$/, '/index.html').split('/').slice(1)
  const names = orElse(() => escaped.map(decodeURIComponent), null)
  return names?.every((name) => /^[^.]/.test(name) && !/[/\\\0]/.test(name)) ? names : null
}

export function mediaTypeOf(name: string): string {
  const type = (name.includes('.') ? lookup(name) : undefined) ?? (/\.ico$/i.test(name) ? 'image/x-icon' : undefined)
  // The library's table is a plain object, in which a name such as `x.constructor` finds something.
  if (typeof type !== 'string') return UNKNOWN_TYPE
  return type.startsWith('text/') ? `${type}; charset=utf-8` : type
}

const isFetch = ({ method }: Exchange): boolean => ['GET', 'HEAD'].includes(method)

/** Returns two handlers. `files` is tried before the program's own web server, and `deepLinks` after it. */
export function createPageFallbacks(find: FindPageFile): { files: HttpFallback; deepLinks: HttpFallback } {
  const compressed = new CompressedFiles()
  const files: HttpFallback = async (exchange) => {
    const names = isFetch(exchange) ? namesOf(exchange.path) : null
    const found = names === null ? null : await find(names)
    if (names === null || found === null) return false
    if (found !== 'folder') await sendFile(exchange, found, names, compressed)
    else if (exchange.path.endsWith('/') || (await find([...names, 'index.html'])) === null) return false
    else await redirect(exchange, `./${encodeURIComponent(names.at(-1) as string)}/`)
    return true
  }
  /** Serves about.html as /about. That page exists, so unlike a deep link it does not depend on `Accept`. */
  const prerendered: HttpFallback = async (exchange) => {
    const route = isFetch(exchange) ? namesOf(exchange.path.replace(/\/$/, '')) : null
    const last = route?.at(-1)
    if (route === null || last === undefined) return false
    const names = route.with(-1, `${last}.html`)
    const found = await find(names)
    if (found === null || found === 'folder') return false
    // Below /about/, the page's relative addresses would lead elsewhere.
    if (exchange.path.endsWith('/')) await redirect(exchange, `../${encodeURIComponent(last)}`)
    else await sendFile(exchange, found, names, compressed, { isNotFound: names.join() === '404.html' })
    return true
  }
  const deepLinks: HttpFallback = async (exchange) => {
    if (await prerendered(exchange)) return true
    if (!(await isDeepLink(exchange, find))) return false
    for (const shown of [['200.html'], ['404.html'], ['index.html']]) {
      const found = await find(shown)
      if (found === null || found === 'folder') continue
      const isNotFound = shown.join() === '404.html'
      await sendFile(exchange, found, shown, compressed, { isNotFound, vary: 'Accept, Accept-Encoding' })
      return true
    }
    return false
  }
  return { files, deepLinks }
}

/** A relative address stays on this host, and holds behind a proxy that adds a prefix. */
async function redirect(exchange: Exchange, relative: string): Promise<void> {
  await exchange.send(307, { Location: exchange.query === '' ? relative : `${relative}?${exchange.query}` })
}

/** A browser asks for HTML only when it opens a page. A script or an image that is missing must not get one. */
async function isDeepLink(exchange: Exchange, find: FindPageFile): Promise<boolean> {
  const { path } = exchange
  if (!isFetch(exchange) || !/text\/html/i.test(exchange.header('accept') ?? '')) return false
  const isFile = mediaTypeOf(path.slice(path.lastIndexOf('/'))) !== UNKNOWN_TYPE
  if (!isFile && namesOf(path) !== null) return true
  // A route may contain a file name, as /files/report.pdf does. It counts as a missing file only if its first segment
  // exists among the page's files.
  const topEnd = path.indexOf('/', 1)
  const top = topEnd === -1 ? null : namesOf(path.slice(0, topEnd))
  return top !== null && (await find(top)) === null
}

async function sendFile(
  exchange: Exchange,
  plain: PageFile,
  names: string[],
  compressed: CompressedFiles,
  { isNotFound = false, vary = 'Accept-Encoding' } = {}
): Promise<void> {
  exchange.setHeader('Vary', vary)
  const type = mediaTypeOf(names.at(-1) as string)
  const isRanged = !isNotFound && exchange.header('range') !== undefined
  const mayPack = !isRanged && isCompressible(type, plain.bytes)
  const coding = mayPack ? chooseCoding(exchange.header('accept-encoding')) : null
  // The compressed bytes differ between versions of zlib, so their tag is weak.
  const etag = `${coding === null ? '' : 'W/'}"${plain.hash.slice(0, 32)}"`
  const headers = {
    ...PAGE_HEADERS,
    // A range is never compressed, so it cannot continue a compressed download.
    'Accept-Ranges': coding === null ? 'bytes' : 'none',
    // Browsers revalidate all other files on each use, so a deploy is visible immediately.
    'Cache-Control': hasHashedName(names.join('/')) ? CACHE_FOREVER : 'no-cache',
    ETag: etag
  }
  if (!isNotFound) checkIfMatch(exchange, etag)
  // `fetch` adds "Cache-Control: no-cache" to a conditional request, which the library would take for a reload.
  if (!isNotFound && isCached(exchange, etag)) return await exchange.send(304, headers)
  const file = coding === null ? plain : await compressed.get(plain, coding)
  if (file === null) return exchange.terminate()
  const range = isRanged ? findRange(exchange, file.bytes, etag) : null
  const { start, end } = range ?? { start: 0, end: file.bytes - 1 }
  const successStatus = range === null ? 200 : 206
  exchange.begin(isNotFound ? 404 : successStatus, {
    ...headers,
    'Content-Type': type,
    'Content-Length': end + 1 - start,
    ...(coding && { 'Content-Encoding': coding }),
    ...(range && { 'Content-Range': `bytes ${start}-${end}/${file.bytes}` })
  })
  for (let at = start; at <= end && exchange.method !== 'HEAD'; at += PIECE_BYTES) {
    const piece = await file.read(at, Math.min(PIECE_BYTES, end + 1 - at))
    // A broken download is better than one that mixes two versions.
    if (piece === null || !(await exchange.write(piece))) return exchange.terminate()
  }
}
