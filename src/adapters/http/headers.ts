/** What the server may learn of a request, and what the nodes can agree on in its response. */
import { type Header, isOfConnection } from './message.js'

/**
 * Only the adapter says who calls, and no caller says where from. WSGI and CGI read an underscore as a hyphen, and PHP a
 * dot too, so a name may have neither. Compressed bytes differ between versions of zlib.
 */
const NOT_FROM_CALLERS = /^(hp-|x-forwarded-)|^(forwarded|x-real-ip|proxy|accept-encoding)$|[^a-z0-9-]/
/** Proxies add these. They differ between the attempts of one request, which would then run again, or name its caller. */
const OF_PROXIES =
  /^(cf-|x-envoy-|x-b3-)|^(via|cdn-loop|x-request-id|traceparent|tracestate|x-amzn-trace-id|x-cloud-trace-context|true-client-ip|x-client-ip|x-original-forwarded-for)$/
/** These tell of one node's clock or software. */
const OF_ONE_NODE =
  /^(date|server|last-modified|age|server-timing|x-runtime|x-response-time|x-process-time|x-request-id|hp-adapter)$/
/** A tag of SHA-1's length or more. Shorter ones are often hashes of a file's time. */
const DIGEST = /^"[0-9a-f]{40,}"$/i

/** The node adds this for a caller who came over TLS. Like `Host`, it is the sender's word, and proves nothing. */
export const OVER_TLS: Header = ['x-forwarded-proto', 'https']

export const isFromCallers = (name: string): boolean => !NOT_FROM_CALLERS.test(name) && !OF_PROXIES.test(name)

const headerOf = (headers: Header[], wanted: string): string | undefined =>
  headers.find(([name]) => name === wanted)?.[1]

export const hostOf = (headers: Header[]): string => headerOf(headers, 'host') || 'localhost'

/** @param agreed what the ledger says about the request */
export function headersForServer(given: Header[], agreed: Header[]): Header[] {
  const kept = given.filter(([name]) => name !== 'host' && isFromCallers(name))
  const scheme = headerOf(given, OVER_TLS[0]) === OVER_TLS[1] ? [OVER_TLS] : []
  return [['host', hostOf(given)], ...kept, ...scheme, ...agreed]
}

/** Browsers prefer Max-Age, and frameworks add Expires from their own clock. */
function withoutExpiry(cookie: string): string {
  const [pair = '', ...attributes] = cookie.split(';')
  if (!attributes.some((each) => /^\s*max-age=/i.test(each))) return cookie
  return [pair, ...attributes.filter((each) => !/^\s*expires=/i.test(each))].join(';')
}

/** Many servers do not heed that their caller came over TLS. A path that begins with two slashes names a host. */
function toRelative(location: string, host: string): string {
  const origin = `http://${host}`
  return location.startsWith(origin) && /^\/(?![/\\\t])/.test(location.slice(origin.length))
    ? location.slice(origin.length)
    : location
}

/** Keeps the headers that are the same on every node. */
export function agreeableHeaders(headers: Header[], host: string, isRead = false): Header[] {
  // A static file's tag is made of its time, and comes with that time. Other tags are made of content.
  const isFile = headerOf(headers, 'last-modified') !== undefined
  // Calendar clients need an item's tag. Nodes need not agree on a read, so a wrong guess there cannot void a ledger.
  const hasDigest = isRead && DIGEST.test(headerOf(headers, 'etag') ?? '')
  const hasMaxAge = /max-age=/i.test(headerOf(headers, 'cache-control') ?? '')
  const isKept = ([name]: Header) =>
    !isOfConnection(name) &&
    !OF_ONE_NODE.test(name) &&
    !(isFile && !hasDigest && name === 'etag') &&
    !((isFile || hasMaxAge) && name === 'expires')
  return headers.filter(isKept).map(([name, value]) => {
    if (name === 'set-cookie') return [name, withoutExpiry(value)]
    return [name, name === 'location' ? toRelative(value, host) : value]
  })
}
