/**
 * Filters the headers that pass between callers and the adapted server. A request loses those by which a caller could
 * forge its identity or origin. A response loses those that differ between nodes, such as Date, because the nodes must
 * agree on its bytes.
 */
import { type Header, isOfConnection } from './message.ts'

/**
 * Callers may not set the headers that state their identity or address. Accept-Encoding is dropped because
 * compressed bytes differ between versions of zlib.
 */
const NOT_FROM_CALLERS = /^(hp-|x-forwarded-)|^(forwarded|x-real-ip|proxy|accept-encoding)$/
/**
 * Proxies add these. Some differ between the attempts of one request, which would then run twice, and some reveal the
 * caller.
 */
const OF_PROXIES =
  /^(cf-|x-envoy-|x-b3-)|^(via|cdn-loop|x-request-id|traceparent|tracestate|x-amzn-trace-id|x-cloud-trace-context|true-client-ip|x-client-ip|x-original-forwarded-for)$/
/** A proxy that authenticates callers sets these. It removes a caller's own only if they are spelled with hyphens. */
const OF_AUTHENTICATION =
  /^(x-)?remote-(user|groups?|name|email)$|^x-(auth-request|webauth|authentik|pomerium|amzn-oidc|goog-authenticated-user|goog-iap)-|^(x-ms-client-principal|x-authenticated-user|tailscale-user|(x-)?ssl-client)(-|$)/
/** These response headers depend on one node's clock or software. */
const OF_ONE_NODE =
  /^(date|server|age|server-timing|x-runtime|x-response-time|x-process-time|x-request-id|hp-adapter|hp-local|hp-page-digest)$/

/** The node adds this for a caller who came over TLS. Like `Host`, it is the sender's word, and proves nothing. */
export const OVER_TLS: Header = ['x-forwarded-proto', 'https']

const withHyphens = (name: string): string => name.replace(/[^a-z0-9]/g, '-')

/**
 * Tells whether a caller's header may reach the server. CGI and WSGI give `Hp_User` the variable of `Hp-User`, PHP does
 * so for a dot, and lighttpd for any punctuation. So a name is judged with hyphens in all those places.
 *
 * @param isVerbatim the option `verbatim`
 */
export function isFromCallers([name, value]: Header, isVerbatim = true): boolean {
  // This value asks for no compression, and some S3 clients sign it.
  if (isVerbatim && name === 'accept-encoding' && value === 'identity') return true
  const folded = withHyphens(name)
  if (folded !== name && (!isVerbatim || isOfConnection(folded) || OF_AUTHENTICATION.test(folded))) return false
  return !NOT_FROM_CALLERS.test(folded) && !OF_PROXIES.test(folded)
}

export const headerOf = (headers: Header[], wanted: string): string | undefined =>
  headers.find(([name]) => name === wanted)?.[1]

export const hostOf = (headers: Header[]): string => headerOf(headers, 'host') || 'localhost'

/** @param agreed what the ledger says about the request */
export function headersForServer(given: Header[], agreed: Header[], isVerbatim = true): Header[] {
  const names = new Set(given.map(([name]) => name))
  // CGI would merge the two, and the one with hyphens may be a proxy's.
  const isAlias = ([name]: Header) => withHyphens(name) !== name && names.has(withHyphens(name))
  const kept = given.filter((header) => header[0] !== 'host' && !isAlias(header) && isFromCallers(header, isVerbatim))
  const scheme = headerOf(given, OVER_TLS[0]) === OVER_TLS[1] ? [OVER_TLS] : []
  return [['host', hostOf(given)], ...kept, ...scheme, ...agreed]
}

/**
 * Drops a cookie's Expires if it also has Max-Age. Browsers prefer Max-Age, and Expires comes from the node's own
 * clock.
 */
function withoutExpiry(cookie: string): string {
  const [pair = '', ...attributes] = cookie.split(';')
  if (!attributes.some((each) => /^\s*max-age=/i.test(each))) return cookie
  return [pair, ...attributes.filter((each) => !/^\s*expires=/i.test(each))].join(';')
}

/**
 * Turns a redirect to `http://host/path` into `/path`, because many servers ignore that their caller came over TLS. A
 * path that begins with two slashes would name a host, and is left alone.
 */
function toRelative(location: string, host: string): string {
  const origin = `http://${host}`
  return location.startsWith(origin) && /^\/(?![/\\\t])/.test(location.slice(origin.length))
    ? location.slice(origin.length)
    : location
}

/** Keeps the headers that are the same on every node. validators.ts has seen to `Last-Modified` and `ETag`. */
export function agreeableHeaders(headers: Header[], host: string): Header[] {
  const hasMaxAge = /max-age=/i.test(headerOf(headers, 'cache-control') ?? '')
  const isKept = ([name]: Header) =>
    !isOfConnection(name) && !OF_ONE_NODE.test(name) && !(hasMaxAge && name === 'expires')
  return headers.filter(isKept).map(([name, value]) => {
    if (name === 'set-cookie') return [name, withoutExpiry(value)]
    return [name, name === 'location' ? toRelative(value, host) : value]
  })
}
