/** Reads the addresses of nodes. A port for users speaks WebSocket and HTTP, so either scheme names it. */
import { orElse } from '../base/util/thrown.ts'
import { HotPocketClientError } from './errors.ts'

const SCHEME = /^(?:ws|http)(s?):\/\/(?=[^/])/i

/** Returns the address as a WebSocket takes it, or null if it is none. */
export function toSocketUrl(given: string): string | null {
  const text = String(given).trim().replace(/#.*/s, '')
  const secure = SCHEME.exec(text)?.[1]
  if (secure === undefined) return null
  const url = text.replace(SCHEME, `ws${secure.toLowerCase()}://`)
  // Safari 16 lacks `URL.canParse`.
  return orElse(() => new URL(url).host, '') === '' ? null : url
}

export const notAnAddress = (given: string): string =>
  `"${given}" is not the address of a node: write it like ws://localhost:8080 or https://node.example`

export function checkUrls(urls: string | string[]): string[] {
  const list = typeof urls === 'string' ? [urls] : [...urls]
  if (list.length === 0) throw new HotPocketClientError('connect_failed', 'no URL to connect to')
  return list.map((given) => {
    const url = toSocketUrl(given)
    if (url === null) throw new HotPocketClientError('connect_failed', notAnAddress(given), { url: given })
    return url
  })
}

/** True if two addresses differ only in spelling. A query counts, because a proxy may choose the node by it. */
export function hasTwins(urls: string[]): boolean {
  const places = urls.map((url) => {
    const { hostname, port, pathname, search } = new URL(url)
    const name = hostname.replace(/\.$/, '').replace(/^localhost$/, '127.0.0.1')
    return `${name}:${port}${pathname.replace(/(\/v1)?\/*$/, '')}${search}`
  })
  return new Set(places).size < urls.length
}
