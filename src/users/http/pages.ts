/** Serves the program's page, as protocols/http.md specifies. */
import isFresh from 'fresh'
import { lookup } from 'mrmime'
import type { Exchange } from './exchange.js'
import { findRange } from './ranges.js'
import type { HttpFallback } from './types.js'

/** A download holds this much memory, and no file descriptor, while it waits for its reader. */
const PIECE_BYTES = 64 * 1024
const PAGE_HEADERS = {
  'Accept-Ranges': 'bytes',
  // Browsers ask again each time, so a deploy shows at once.
  'Cache-Control': 'no-cache',
  'X-Content-Type-Options': 'nosniff',
  // A page signs with its user's key, so no foreign site may frame it and steer the clicks.
  'X-Frame-Options': 'SAMEORIGIN'
}

export interface PageFile {
  bytes: number
  /** Of the content, and thus the same at every node. */
  hash: string
  /** Returns null if a deploy has replaced the file. */
  read(offset: number, length: number): Promise<Uint8Array | null>
}

/** @param names a path below the page's folder, as `namesOf` gives it */
export type FindPageFile = (names: string[]) => Promise<PageFile | 'folder' | null>

/** Returns null for a path that names no visible file within a folder. */
export function namesOf(path: string): string[] | null {
  let names: string[]
  try {
    names = path.replace(/\/$/, '/index.html').split('/').slice(1).map(decodeURIComponent)
  } catch {
    return null
  }
  return names.every((name) => /^[^.]/.test(name) && !/[/\\\0]/.test(name)) ? names : null
}

export function mediaTypeOf(name: string): string {
  const type = (name.includes('.') ? lookup(name) : undefined) ?? (/\.ico$/i.test(name) ? 'image/x-icon' : undefined)
  // The library's table is a plain object, in which a name such as `x.constructor` finds something.
  if (typeof type !== 'string') return 'application/octet-stream'
  return type.startsWith('text/') ? `${type}; charset=utf-8` : type
}

export function createPageFallback(find: FindPageFile): HttpFallback {
  return async (exchange) => {
    const names = ['GET', 'HEAD'].includes(exchange.method) ? namesOf(exchange.path) : null
    const found = names === null ? null : await find(names)
    if (names === null || found === null) return false
    const name = names.at(-1) as string
    if (found !== 'folder') await sendFile(exchange, found, mediaTypeOf(name))
    else if (exchange.path.endsWith('/') || (await find([...names, 'index.html'])) === null) return false
    else {
      // A relative address stays on this host, and holds behind a proxy that adds a prefix.
      const location = `./${encodeURIComponent(name)}/${exchange.query === '' ? '' : `?${exchange.query}`}`
      await exchange.send(307, { Location: location })
    }
    return true
  }
}

async function sendFile(exchange: Exchange, file: PageFile, type: string): Promise<void> {
  const etag = `"${file.hash.slice(0, 32)}"`
  const headers = { ...PAGE_HEADERS, ETag: etag }
  // `fetch` adds "Cache-Control: no-cache" to a conditional request, which the library would take for a reload.
  if (isFresh({ 'if-none-match': exchange.header('if-none-match') }, { etag })) return await exchange.send(304, headers)
  const range = findRange(exchange, file.bytes, etag)
  const { start, end } = range ?? { start: 0, end: file.bytes - 1 }
  exchange.begin(range === null ? 200 : 206, {
    ...headers,
    'Content-Type': type,
    'Content-Length': end + 1 - start,
    ...(range && { 'Content-Range': `bytes ${start}-${end}/${file.bytes}` })
  })
  for (let at = start; at <= end && exchange.method !== 'HEAD'; at += PIECE_BYTES) {
    const piece = await file.read(at, Math.min(PIECE_BYTES, end + 1 - at))
    // A broken download is better than one that mixes two versions.
    if (piece === null || !(await exchange.write(piece))) return exchange.terminate()
  }
}
