/**
 * The HTTP server for operators. It serves the web console's page and API, and on `adminport` also the Prometheus
 * metrics and the health probes. It is separate from the users' port. See docs/monitoring.md.
 */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, type IncomingMessage } from 'node:http'
import { type AddressInfo, isIP, isIPv6 } from 'node:net'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { PACKAGE_DIR } from '../../base/util/package.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import { isProbe, type Probe } from '../admin-api/health.ts'
import { AdminError, type ConsoleLink } from '../admin-api/index.ts'
import { closeServer, dropIfPipelined, HTTP_STATUS, isStream, sendLines } from '../admin-api/server.ts'
import { ConsoleApi, ConsoleError } from './api.ts'
import { LINK_MS } from './sessions.ts'
import type { ConsoleSource } from './types.ts'

/** scripts/bundle.mjs builds the page into this folder. */
const PAGE_DIR = join(PACKAGE_DIR, 'dist', 'program', 'console')
const PAGE_FILES = {
  'index.html': 'text/html; charset=utf-8',
  'main.js': 'text/javascript; charset=utf-8',
  'style.css': 'text/css; charset=utf-8',
  'icon.svg': 'image/svg+xml'
}

const HEADERS = {
  // Trusted Types without a policy make the browser refuse to turn any string into markup.
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cache-control': 'no-store'
}

const MAX_CONNECTIONS = 128
const REQUEST_TIMEOUT_MS = 10_000
const IDLE_TIMEOUT_MS = 60_000

export interface ConsoleServerOptions {
  host: string
  /** 0 takes a free port. */
  port: number
  source: ConsoleSource
  /** Renders the metrics. Without them the port is private, and shows nothing before signing in. */
  metrics: (() => Promise<string>) | null
  /** Answers `/healthz` and `/readyz`. A private port has neither. */
  probe?: Probe | undefined
  log: Logger
}

export type ConsoleServer = Awaited<ReturnType<typeof openConsoleServer>>

interface Reply {
  status: number
  type: string
  body: string | Buffer
}

const json = (status: number, value: unknown): Reply => ({
  status,
  type: 'application/json',
  body: JSON.stringify(value)
})

async function loadPage(): Promise<Map<string, Reply>> {
  const page = new Map<string, Reply>()
  for (const [name, type] of Object.entries(PAGE_FILES)) {
    page.set(name === 'index.html' ? '/' : `/${name}`, {
      status: 200,
      type,
      body: await readFile(join(PAGE_DIR, name))
    })
  }
  return page
}

/** A site can point its own name at this address (DNS rebinding), but cannot make a browser send another Host. */
function isOwnHost(header = ''): boolean {
  const name = header.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')
  return name.toLowerCase() === 'localhost' || isIP(name) !== 0
}

function toFailure(error: unknown, log: Logger): Reply {
  if (error instanceof ConsoleError) return json(error.status, { error: error.message })
  if (error instanceof AdminError) return json(HTTP_STATUS[error.code] ?? 500, { error: error.message })
  log.error({ err: error }, 'a request failed')
  return json(500, { error: 'the node could not answer; its log says why' })
}

/** Serves the console, and the metrics if there are any. Throws `AdminError` 'refused' if the port cannot be opened. */
export async function openConsoleServer(options: ConsoleServerOptions) {
  const { host, source, metrics, probe, log } = options
  const page = await loadPage()
  const api = new ConsoleApi(source, metrics !== null, log)
  const isLoopback = /^(::1$|(::ffff:)?127\.)/.test(host)

  const answer = async (request: IncomingMessage, signal: AbortSignal): Promise<Reply | AsyncIterable<Uint8Array>> => {
    const [path = '', query] = (request.url ?? '').split('?')
    // Prometheus or a load balancer on another machine usually asks by name.
    if (!isOwnHost(request.headers.host) && (isLoopback || (path !== '/metrics' && !isProbe(path)))) {
      throw new ConsoleError(403, 'use an IP address or localhost: other names are refused, to prevent DNS rebinding')
    }
    const isApi = path.startsWith('/api/')
    const methods = isApi ? ['GET', 'POST'] : ['GET', 'HEAD']
    // HAProxy checks with this method by default.
    if (isProbe(path)) methods.push('OPTIONS')
    if (!methods.includes(request.method ?? '')) throw new ConsoleError(405, 'this path takes another method')
    if (isApi) {
      const value = await api.answer(request, path.slice('/api'.length), signal)
      return isStream(value) ? value : json(200, value)
    }
    if (probe !== undefined && isProbe(path)) return json(200, await probe(path, new URLSearchParams(query)))
    if (path !== '/metrics') return page.get(path) ?? json(404, { error: 'there is no such path' })
    if (metrics === null) throw new ConsoleError(404, 'metrics are off: set `adminport` in hp.cfg')
    return { status: 200, type: 'text/plain; version=0.0.4; charset=utf-8', body: await metrics() }
  }

  const timeouts = { requestTimeout: REQUEST_TIMEOUT_MS, connectionsCheckingInterval: REQUEST_TIMEOUT_MS }
  const server = createServer(timeouts, async (request, response) => {
    if (dropIfPipelined(request, response)) return
    const leaving = new AbortController()
    response.once('close', () => leaving.abort())
    const reply = await answer(request, leaving.signal).catch((error: unknown) => toFailure(error, log))
    if (isStream(reply)) return await sendLines(response, reply, HEADERS)
    const { status, type, body } = reply
    const closing = status >= 400 ? { connection: 'close' } : {}
    response.writeHead(status, {
      ...HEADERS,
      ...closing,
      'content-type': type,
      'content-length': Buffer.byteLength(body)
    })
    response.end(body)
  })
  server.maxConnections = MAX_CONNECTIONS
  server.setTimeout(IDLE_TIMEOUT_MS)
  await once(server.listen({ host, port: options.port }), 'listening').catch((error: unknown) => {
    throw new AdminError(
      'refused',
      `port ${options.port} on ${host} cannot be opened for the console (${errorCodeOf(error)}): choose another`
    )
  })
  server.on('error', (error) => log.warn({ err: error }, 'the server had an error'))

  const { port } = server.address() as AddressInfo
  const reached = host === '0.0.0.0' || host === '::' ? '127.0.0.1' : host
  const url = `http://${isIPv6(reached) ? `[${reached}]` : reached}:${port}/`
  return {
    port,
    url,
    // A browser never sends the fragment, so the secret stays out of proxies' logs, and a link preview cannot spend it.
    createLink: (): ConsoleLink => ({ url: `${url}#link=${api.links.issue()}`, validS: LINK_MS / 1000, isLoopback }),
    /** True when no link and no session is valid. */
    isUnused: () => api.links.isEmpty && api.sessions.isEmpty,
    stop: () => closeServer(server)
  }
}
