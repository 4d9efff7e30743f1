/** Parses the target of an HTTP request, which is its path and query, and validates its `Host` header. */
import type { IncomingMessage } from 'node:http'
import { badRequest } from './errors.ts'

const ABSOLUTE = /^https?:\/\/[^/?]*/i
const ESCAPE = /%([0-9a-f]{2})/gi
/** The characters of a URI's host and port. */
const HOST = /^[\w.~!$&'()*+,;=%:[\]-]*$/
/**
 * What callers add to get past caches: the usual names, or a bare number. Other unknown parameters are refused, because a
 * misspelt `cursor` or an unescaped `&` in a message would otherwise go unnoticed.
 */
const CACHE_BUSTER = /^(_\w*|[\d.]+|[rtv]|ts|cb|rnd|rand|random|timestamp|(no_?|bust_?)?cache|(cache[_-]?)?bust(er)?)$/i

export const ONE_HOST = 'a request must have one Host header, with one host in it'

/** With two, a proxy could act on one and the node on the other (RFC 9112, 3.2). */
export function hasOneHost({ headersDistinct: { host = [] } }: IncomingMessage): boolean {
  return host.length <= 1 && HOST.test(host[0] ?? '')
}

/** Splits a target at its "?". Nothing is normalised, so a path means here what it meant to a proxy. @throws HttpError */
export function parseTarget(url: string): { path: string; query: string } {
  const [, path = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(url.replace(ABSOLUTE, '')) ?? []
  if (path === '' && ABSOLUTE.test(url)) return { path: '/', query }
  if (!path.startsWith('/')) throw badRequest('the path must begin with a slash')
  return { path, query }
}

/** Decodes a query as forms write it. The values are bytes, because a message need not be text. @throws HttpError */
export function parseQuery(query: string, names: readonly string[]): Map<string, Buffer> {
  const values = new Map<string, Buffer>()
  for (const pair of query.split('&').filter((each) => each !== '')) {
    const [name = '', ...rest] = pair.split('=')
    if (!names.includes(name)) {
      if (CACHE_BUSTER.test(name)) continue
      const known = names.length === 0 ? 'use no query' : `use only ${names.join(', ')}`
      throw badRequest(
        `this route has no parameter ${JSON.stringify(name.slice(0, 40))}: ${known}, or "_" to get past a cache`
      )
    }
    if (values.has(name)) throw badRequest(`the parameter ${name} is given twice: give it once`)
    const spaced = rest.join('=').replaceAll('+', ' ')
    const value = spaced.replace(ESCAPE, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    values.set(name, Buffer.from(value, 'latin1'))
  }
  return values
}

/** @throws HttpError */
export function isSwitchedOn(parameters: ReadonlyMap<string, Buffer>, name: string): boolean {
  const value = parameters.get(name)?.toString() ?? 'false'
  if (['', 'true', '1'].includes(value)) return true
  if (['false', '0'].includes(value)) return false
  throw badRequest(`the parameter ${name} must be true or false, or have no value`)
}
