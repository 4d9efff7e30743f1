/**
 * Routes an HTTP request that `HttpFront` has admitted. Paths below `/v1/` go to the node's API, with CORS. All others
 * go to the fallbacks, which serve the program's page or its web server. Errors are sent as JSON.
 */
import { badRequest, HttpError } from './errors.ts'
import type { Exchange } from './exchange.ts'
import { hasOneHost, ONE_HOST, parseQuery, parseTarget } from './target.ts'
import { API_PREFIX, type HttpRoute, type HttpService } from './types.ts'

/** With these headers, a browser that opens a response treats it as data, and executes nothing in it. */
export const INERT_HEADERS = {
  'Cache-Control': 'no-store',
  'Content-Security-Policy': "default-src 'none'; sandbox",
  'X-Content-Type-Options': 'nosniff'
}

/** Any origin may call the API. It uses no cookies, so a page cannot borrow the credentials of its visitor. */
const CORS_HEADERS = { 'Access-Control-Allow-Origin': '*', 'Access-Control-Expose-Headers': '*' }
export const API_HEADERS = Object.entries({ ...INERT_HEADERS, ...CORS_HEADERS })
const PREFLIGHT_HEADERS = { 'Access-Control-Allow-Headers': '*', 'Access-Control-Max-Age': 7200 }
const REST = '{name}'
const NO_PAGE = `the program has no web page; this port speaks WebSocket, and has the HTTP routes that ${API_PREFIX}openapi.json lists\n`

/** Reads the target, and sets the headers that even a refusal of this request has. @throws HttpError */
export function prepareExchange(exchange: Exchange): void {
  Object.assign(exchange, parseTarget(exchange.request.url ?? ''))
  if (exchange.path.startsWith(API_PREFIX)) for (const [name, value] of API_HEADERS) exchange.setHeader(name, value)
  const { httpVersion, headers } = exchange.request
  if (!hasOneHost(exchange.request) || (httpVersion === '1.1' && headers.host === undefined)) throw badRequest(ONE_HOST)
}

/** Hands an exchange to its route, or else to the fallbacks. Rejects with an HttpError. */
export async function route({ routes, fallbacks }: HttpService, exchange: Exchange): Promise<void> {
  const { path } = exchange
  const found = routes.find((each) => each.path === path || isBelow(each, path))
  if (found !== undefined) return await serveRoute(found, exchange)
  if (!path.startsWith(API_PREFIX)) for (const fallback of fallbacks) if (await fallback(exchange)) return
  if (path === '/') return await exchange.send(426, { 'Content-Type': 'text/plain', Upgrade: 'websocket' }, NO_PAGE)
  const known = routes.map((each) => each.path).join(', ')
  throw new HttpError(404, 'not_found', `there is nothing at this path: the node's routes are ${known}`)
}

const isBelow = (route: HttpRoute, path: string): boolean =>
  route.path.endsWith(REST) && path.startsWith(route.path.slice(0, -REST.length))

async function serveRoute(route: HttpRoute, exchange: Exchange): Promise<void> {
  const asked = exchange.method === 'HEAD' ? 'GET' : exchange.method
  if (!route.methods.some((method) => method === asked)) {
    const methods = route.methods.flatMap((method) => (method === 'GET' ? ['GET', 'HEAD'] : method))
    const allow = [...methods, 'OPTIONS'].join(', ')
    if (asked === 'OPTIONS')
      return await exchange.send(204, { Allow: allow, 'Access-Control-Allow-Methods': allow, ...PREFLIGHT_HEADERS })
    const reason = `${route.path} does not accept ${exchange.method}: use ${route.methods.join(' or ')}`
    throw new HttpError(405, 'wrong_method', reason, { headers: { Allow: allow } })
  }
  exchange.parameters = parseQuery(exchange.query, route.parameters)
  await route.handle(exchange)
}

export function sendError(exchange: Exchange, { status, code, message, details }: HttpError): Promise<void> {
  const { effect = 'refused', retryAfterMs, headers, duty } = details
  const condition = duty && exchange.conditions[duty]
  if (retryAfterMs !== undefined) exchange.setHeader('Retry-After', Math.ceil(retryAfterMs / 1000))
  return exchange.sendJson(
    status,
    { error: code, effect, reason: message, condition },
    { ...INERT_HEADERS, ...headers }
  )
}
