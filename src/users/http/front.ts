/**
 * The entry point for plain HTTP requests on the users' port. `Listener` hands each request over; this file applies the
 * limits and the origin check, passes it to the router, and turns errors into responses.
 *
 * The requests of one socket are served strictly in order. HTTP and WebSocket connections share one limit, and idle
 * keep-alive connections are closed first when it is reached.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Logger } from 'pino'
import { Counts } from '../../base/util/collections/index.ts'
import type { UserLimits } from '../../config/user-limits.ts'
import { HttpError, stopping } from './errors.ts'
import { type Caller, Exchange, type ExchangeContext, within } from './exchange.ts'
import { IdleSockets } from './idle.ts'
import { explainMalformed, formatRefusal } from './malformed.ts'
import { isMisdirected, MISDIRECTED } from './misdirected.ts'
import type { Origins } from './origins.ts'
import { prepareExchange, route, sendError } from './router.ts'
import { HttpShares, type SharedRates, tooManyNew } from './shares.ts'
import type { HttpService, HttpStatus } from './types.ts'

/** The limit on pipelined requests. Node.js parses all that arrive, so an excess closes the connection. */
const PIPELINED_MAX = 16
const FAULT_LOG_MS = 60_000

export interface HttpFrontOptions {
  service: HttpService
  origins: Origins
  serviceName?: string | undefined
  limits: UserLimits
  rates: SharedRates
  /** How many connections the WebSockets take. */
  webSockets(): number
  /** Reports a change of the memory that exchanges hold. */
  buffered(change: number): void
  log: Logger
  now: () => number
}

/** The exchanges of one socket, which are served in their order. */
interface Pipeline {
  exchanges: Set<Exchange>
  last: Promise<void>
  /** The bytes that the socket had read when it was last idle. */
  idleBytes: number
  forget(): void
}

/** Admits HTTP requests within the users' limits, and tracks each until its response has ended. */
export class HttpFront {
  readonly #options: HttpFrontOptions
  readonly #context: ExchangeContext
  readonly #pipelines = new Map<Socket, Pipeline>()
  readonly #idle = new IdleSockets()
  /** An exchange stays until its handler ends, even if its caller has gone. */
  readonly #open = new Set<Exchange>()
  readonly #openOf = new Counts<string>()
  readonly #answered: Record<string, number> = {}
  #isAccepting = true
  #keepsAlive = true
  #faultLoggedMs = Number.NEGATIVE_INFINITY

  constructor(options: HttpFrontOptions) {
    const { limits, rates, buffered, now } = options
    this.#options = options
    this.#context = {
      limits,
      buffered,
      shares: new HttpShares(limits, rates, now),
      findConditions: options.service.findConditions,
      findCutOff: options.service.findCutOff
    }
  }

  get exchanges(): Iterable<Exchange> {
    return this.#open
  }

  status(): HttpStatus {
    return { connections: this.#pipelines.size, open: this.#open.size, answeredByStatus: { ...this.#answered } }
  }

  /** @param isOneTooMany the request's socket exceeded the rate of new connections */
  take(request: IncomingMessage, response: ServerResponse, caller: Caller, isOneTooMany: boolean): void {
    const { address } = caller
    const { socket } = request
    if (socket.destroyed) return
    const pipeline = this.#pipelines.get(socket) ?? this.#addPipeline(socket)
    if (pipeline.exchanges.size >= PIPELINED_MAX) return void socket.destroy()
    const exchange = new Exchange(request, response, caller, this.#context)
    if (request.headers.upgrade !== undefined) closeIfPipelined(exchange, pipeline.idleBytes)
    this.#idle.delete(socket)
    pipeline.exchanges.add(exchange)
    this.#open.add(exchange)
    this.#openOf.add(address, 1)
    pipeline.last = pipeline.last.then(async () => {
      await this.#serve(exchange, isOneTooMany)
        .catch((error: unknown) => this.#refuse(exchange, error))
        .catch(() => exchange.terminate())
      await exchange.end()
      const { status } = exchange
      if (status !== null) this.#answered[status] = (this.#answered[status] ?? 0) + 1
      this.#open.delete(exchange)
      this.#openOf.add(address, -1)
      pipeline.exchanges.delete(exchange)
      if (pipeline.exchanges.size > 0 || !this.#pipelines.has(socket)) return
      pipeline.idleBytes = socket.bytesRead
      this.#idle.add(socket, address)
    })
  }

  /**
   * Releases a socket that asks for an upgrade, once its earlier requests are answered. Node.js detaches such a socket
   * immediately, and would never send a response that was queued behind an earlier one.
   */
  handOver(socket: Socket, next: () => void): void {
    const pipeline = this.#pipelines.get(socket)
    if (pipeline === undefined) return void next()
    const ignore = (): void => {}
    socket.on('error', ignore)
    void within(this.#options.limits.closeMs, pipeline.last).then(() => {
      if (socket.destroyed || pipeline.exchanges.size > 0) return this.#close(socket)
      socket.off('error', ignore)
      pipeline.forget()
      next()
    })
  }

  /** Closes a connection on which Node.js has met an error, and says why unless a response has begun. */
  refuseMalformed(error: Error, socket: Socket): void {
    const open = [...(this.#pipelines.get(socket)?.exchanges ?? [])].filter(({ isAnswered }) => !isAnswered)
    const refusal = explainMalformed(
      error,
      open.some(({ request }) => request.complete)
    )
    if (refusal !== null && socket.writable && open.every(({ status }) => status === null))
      socket.write(formatRefusal(refusal))
    socket.destroy()
  }

  /** Closes a connection if a new WebSocket needs its place: an idle one, or else one of the address that has most. */
  makeRoom(): void {
    if (!this.#isFull || this.closeIdle()) return
    let chosen: Exchange | undefined
    for (const exchange of this.exchanges) {
      const isHeavier = chosen === undefined || this.#openOf.of(exchange.address) >= this.#openOf.of(chosen.address)
      if (isHeavier && this.#pipelines.has(exchange.request.socket)) chosen = exchange
    }
    if (chosen !== undefined) this.#close(chosen.request.socket)
  }

  /** Closes the connection that has been idle longest, of all or of one address. Returns false if there is none. */
  closeIdle(address?: string): boolean {
    const oldest = this.#idle.findOldest(address)
    if (oldest !== undefined) this.#close(oldest)
    return oldest !== undefined
  }

  /** Refuses further requests. Those that are being served go on. */
  stopAccepting(): void {
    this.#isAccepting = false
    this.endKeepAlive()
  }

  /** Each response now closes its connection. Unlike the close of an idle one, that cannot race with a new request. */
  endKeepAlive(): void {
    this.#keepsAlive = false
    for (const exchange of this.exchanges) exchange.setHeader('Connection', 'close')
  }

  /** Interrupts the open exchanges, and gives them at most `closeMs` to send a response. */
  async stop(): Promise<void> {
    this.stopAccepting()
    for (const exchange of this.exchanges) exchange.interrupt(stopping())
    await within(this.#options.limits.closeMs, Promise.all([...this.#pipelines.values()].map(({ last }) => last)))
  }

  get #isFull(): boolean {
    return this.#pipelines.size + this.#options.webSockets() > this.#options.limits.connections
  }

  #addPipeline(socket: Socket): Pipeline {
    const forget = (): void => {
      socket.off('close', forget)
      this.#pipelines.delete(socket)
      this.#idle.delete(socket)
      for (const exchange of pipeline.exchanges) exchange.callerLeft()
    }
    const pipeline: Pipeline = { exchanges: new Set(), last: Promise.resolve(), idleBytes: 0, forget }
    this.#pipelines.set(socket, pipeline)
    socket.on('close', forget)
    return pipeline
  }

  #close(socket: Socket): void {
    socket.destroy()
    this.#pipelines.get(socket)?.forget()
  }

  async #serve(exchange: Exchange, isOneTooMany: boolean): Promise<void> {
    prepareExchange(exchange)
    const refusal = this.#findRefusal(exchange.address, isOneTooMany)
    if (refusal !== null || !this.#keepsAlive) exchange.setHeader('Connection', 'close')
    if (refusal !== null) throw refusal
    exchange.ending.throwIfAborted()
    this.#context.shares.countCall(exchange.address)
    if (isMisdirected(exchange.request, this.#options.serviceName)) throw new HttpError(421, 'misdirected', MISDIRECTED)
    const foreign = this.#options.origins.findRefusal(exchange.request, exchange.path)
    if (foreign !== null) throw foreign
    if (!/^(100-continue)?$/i.test(exchange.header('expect') ?? ''))
      throw new HttpError(417, 'bad_request', 'the node supports only "Expect: 100-continue": leave the header out')
    const { service } = this.#options
    await (service.admit?.(exchange, () => route(service, exchange)) ?? route(service, exchange))
  }

  #findRefusal(address: string, isOneTooMany: boolean): HttpError | null {
    const { connections, connectionsPerAddress } = this.#options.limits
    const retry = { retryAfterMs: 1000 }
    if (!this.#isAccepting) return stopping()
    if (isOneTooMany) return tooManyNew()
    if (this.#openOf.of(address) > connectionsPerAddress) {
      const reason = `more than ${connectionsPerAddress} open requests from one address: wait for answers`
      return new HttpError(429, 'too_many', reason, retry)
    }
    if (!this.#isFull || this.closeIdle()) return null
    return new HttpError(
      503,
      'busy',
      `this node has its ${connections} connections: try another node, or try again later`,
      retry
    )
  }

  async #refuse(exchange: Exchange, error: unknown): Promise<void> {
    const isExpected = error instanceof HttpError
    if (!isExpected && this.#options.now() - this.#faultLoggedMs >= FAULT_LOG_MS) {
      this.#faultLoggedMs = this.#options.now()
      this.#options.log.error({ err: error }, 'An HTTP request could not be served.')
    }
    // Only a broken connection tells a caller that a response is incomplete.
    if (exchange.status !== null || exchange.request.socket.destroyed) return exchange.terminate()
    const reason = 'the node failed, and its log says why: ask another node'
    const refusal = isExpected ? error : new HttpError(500, 'internal', reason, { effect: 'unknown' })
    const found = this.#options.service.routes.find(({ path }) => path === exchange.path)
    await (found?.refuse ?? sendError)(exchange, refusal)
  }
}

/**
 * When Node.js declines an upgrade itself, it discards whatever it has read behind that request. So if more has come
 * than the request, the response closes the connection, which tells the caller to send the rest again (RFC 9112, 9.3.2).
 */
function closeIfPipelined(exchange: Exchange, bytesBefore: number): void {
  const { method, url, rawHeaders, headers, socket } = exchange.request
  // Two bytes follow each name and each value.
  const headBytes = `${method} ${url} HTTP/1.1\r\n${rawHeaders.join(': ')}\r\n\r\n`.length
  const endBytes = bytesBefore + headBytes + Number(headers['content-length'] ?? 0)
  exchange.request.once('end', () => {
    if (socket.bytesRead > endBytes) exchange.setHeader('Connection', 'close')
  })
}
