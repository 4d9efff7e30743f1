/**
 * Calls a webhook's URL, one request at a time, on a connection that is kept open.
 *
 * The receiver is not trusted. Whatever it does, a call takes a bounded time and reads a bounded number of bytes. A
 * redirect is not followed, so only the operator chooses where events go. No error quotes the response, or the path or
 * query of the URL.
 */
import http, { type ClientRequest, type IncomingMessage } from 'node:http'
import https from 'node:https'
import type { Socket } from 'node:net'
import { openSocket } from '../../base/net/open-socket.ts'
import { configuredHosts } from '../../base/net/proxy-tunnel.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import type { WebhookSettings } from '../integrations/types.ts'
import { DeliveryError, type WebhookResponse } from './types.ts'

export const CALL_LIMITS = {
  /** For the whole call. The specification recommends 15 to 30 s. */
  timeoutMs: 30_000,
  bodyBytes: 64 * 1024,
  /** This also counts what is no body, such as interim responses and the framing of chunks. */
  wireBytes: 512 * 1024,
  /** Any other body than a reply's is read within these limits, to keep the connection and to show an error. */
  discardMs: 250,
  discardBytes: 16 * 1024,
  /** Less than the 5 s after which many servers close an idle connection. */
  idleMs: 4000,
  retryAfterMs: 3_600_000
}

export const isSuccess = (status: number): boolean => status >= 200 && status <= 299

/** Returns a URL's path and query. */
export function targetOf(url: string): string {
  const { pathname, search } = new URL(url)
  return pathname + search
}

interface Message {
  /** The path and the query. The origin is always the webhook's. */
  target: string
  headers: Record<string, string>
  body: Buffer
}

export class Receiver {
  private readonly settings: Pick<WebhookSettings, 'url' | 'method' | 'reply' | 'api'>
  private readonly limits
  readonly #url: URL
  readonly #transport: typeof http | typeof https
  readonly #agent: http.Agent
  /** Ends the attempts to connect of the call that is under way. */
  #connecting: AbortController | null = null
  #proxyFailure: unknown = null

  constructor(settings: Pick<WebhookSettings, 'url' | 'method' | 'reply' | 'api'>, limits = CALL_LIMITS) {
    this.settings = settings
    this.limits = limits
    this.#url = new URL(settings.url)
    configuredHosts.add(this.#url.hostname)
    const isSecure = this.#url.protocol === 'https:'
    this.#transport = isSecure ? https : http
    this.#agent = new this.#transport.Agent({ keepAlive: true, maxFreeSockets: 1, timeout: limits.idleMs })
    // As with curl, HTTPS_PROXY is only for https. The proxy could read the API key in any other request.
    const steps = { mayUseProxy: isSecure, onProxyFailure: (error: unknown) => (this.#proxyFailure = error) }
    const createConnection = (...given: unknown[]): unknown => {
      this.#connecting = new AbortController()
      return Reflect.apply(openSocket(this.#url.href, this.#connecting.signal, steps), null, given)
    }
    Object.assign(this.#agent, { createConnection })
  }

  /** @throws DeliveryError if there is no response, or a body that may become a reply breaks off */
  call({ target: path, headers, body }: Message, signal: AbortSignal): Promise<WebhookResponse> {
    const { limits, settings } = this
    this.#proxyFailure = null
    return new Promise((resolve, reject) => {
      const options = { method: settings.method, path, headers, agent: this.#agent, maxHeaderSize: limits.wireBytes }
      const request = this.#transport.request(this.#url, options)
      const pieces: Buffer[] = []
      let [wireBytes, bodyBytes, status, retryAfterMs] = [0, 0, 0, 0]
      let [isOver, needsMore] = [false, true]
      const end = (error?: DeliveryError): void => {
        if (isOver) return
        isOver = true
        clearTimeout(timer)
        signal.removeEventListener('abort', abort)
        request.socket?.off('data', count).on('data', dropSocket)
        if (error !== undefined) this.#cut(request)
        const response = { status, retryAfterMs, body: Buffer.concat(pieces) }
        // Without a reply, the status says all, whatever becomes of the body.
        if (error === undefined || !needsMore) resolve(response)
        else if (status !== 0 && error.code === 'too_large') resolve({ ...response, omitted: 'too_large' })
        else reject(error)
      }
      const abort = (): void => end(new DeliveryError('aborted', 'the call was ended'))
      const expire = (): void => end(this.#describeSilence(request, status))
      const count = ({ length }: Buffer): void => {
        wireBytes += length
        if (wireBytes > (needsMore ? limits.wireBytes : limits.discardBytes))
          // The start of the body is parsed already, but is emitted only in the next tick.
          process.nextTick(end, this.#describeExcess())
      }
      let timer = setTimeout(expire, limits.timeoutMs)
      signal.addEventListener('abort', abort)
      request.on('socket', (socket: Socket) => socket.off('data', dropSocket).on('data', count))
      request.on('error', (error) => end(describeError(error, request)))
      request.on('close', () => status === 0 && end(new DeliveryError('closed', 'the receiver closes the connection')))
      request.on('response', (response) => {
        response.on('error', () => end(new DeliveryError('closed', 'the response breaks off')))
        status = response.statusCode ?? 0
        retryAfterMs = Math.min(retryAfterOf(response), limits.retryAfterMs)
        needsMore = settings.reply && (isSuccess(status) || (settings.api === true && status >= 400 && status < 500))
        if (!needsMore) {
          clearTimeout(timer)
          timer = setTimeout(expire, limits.discardMs)
        }
        response.on('end', () => end())
        response.on('data', (piece: Buffer) => {
          if (!isOver) pieces.push(piece)
          bodyBytes += piece.length
          if (bodyBytes > limits.bodyBytes) end(this.#describeExcess())
        })
      })
      if (signal.aborted) abort()
      else request.end(body)
    })
  }

  close(): void {
    this.#agent.destroy()
  }

  #cut(request: ClientRequest): void {
    request.destroy()
    this.#connecting?.abort()
    this.#connecting = null
  }

  #describeSilence({ socket }: ClientRequest, status: number): DeliveryError {
    const lack = socket === null ? 'no connection' : status === 0 ? 'no response' : 'no end of the response'
    const proxy = socket === null && this.#proxyFailure !== null ? `, and ${messageOf(this.#proxyFailure)}` : ''
    return new DeliveryError('timeout', `there is ${lack} within ${this.limits.timeoutMs / 1000} s${proxy}`)
  }

  #describeExcess(): DeliveryError {
    return new DeliveryError('too_large', `the response has more than ${this.limits.bodyBytes / 1024} KiB`)
  }
}

function retryAfterOf({ headers }: IncomingMessage): number {
  const after = headers['retry-after'] ?? ''
  return /^\d+$/.test(after) ? Number(after) * 1000 : Date.parse(after) - Date.now() || 0
}

/** Node.js would read and discard whatever comes on an idle connection, without end. */
function dropSocket(this: Socket): void {
  this.destroy()
}

function describeError(error: Error, request: ClientRequest): DeliveryError {
  const code = String(errorCodeOf(error) ?? 'failed')
  // The receiver may have closed the idle connection just as the request went out.
  if (request.reusedSocket && (code === 'ECONNRESET' || code === 'EPIPE'))
    return new DeliveryError('stale', 'the receiver closes the connection')
  if (code.startsWith('HPE_')) return new DeliveryError('malformed', 'the response is not HTTP')
  if (/wrong version number|packet length too long/.test(error.message))
    return new DeliveryError('not_tls', 'the receiver does not speak TLS on this port')
  const isUnknownIssuer = /SELF_SIGNED|UNABLE_TO_(GET|VERIFY)/.test(code)
  const hint = isUnknownIssuer ? " (to trust a firm's own CA, start the node with NODE_EXTRA_CA_CERTS)" : ''
  // The names in a certificate are the receiver's own text.
  return new DeliveryError(code, `${error.message.replace(/[^ -~]+/g, ' ').slice(0, 300)}${hint}`)
}
