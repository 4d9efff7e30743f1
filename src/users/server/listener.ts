/**
 * Accepts the sockets of all user ports, before any user protocol runs. It limits sockets per address and in total, and
 * the rate of new ones. Behind a trusted proxy it counts the client that X-Forwarded-For names. It then hands plain
 * requests to `HttpFront`, and upgraded WebSockets to `UserServer`.
 *
 * Browsers cannot see the HTTP status of a failed upgrade. A bounded number of excess sockets is therefore upgraded
 * anyway, only to be closed with a code that explains the refusal.
 */

import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import type { Logger } from 'pino'
import { type ServerOptions, WebSocketServer } from 'ws'
import { Counts } from '../../base/util/collections/index.ts'
import { AcceptQueue } from '../../base/util/rates/accept-queue.ts'
import { addressGroupOf } from '../../base/util/rates/address.ts'
import { TrustedProxies } from '../../base/util/rates/proxies.ts'
import { fragmentsMax, type UserLimits } from '../../config/user-limits.ts'
import type { Caller } from '../http/exchange.ts'
import type { HttpFront } from '../http/front.ts'
import { IDLE_MS } from '../http/idle.ts'
import { isMisdirected, MISDIRECTED } from '../http/misdirected.ts'
import type { Origins } from '../http/origins.ts'
import { hasOneHost, ONE_HOST } from '../http/target.ts'
import { type Arrival, ConnectionRates } from './connection-rates.ts'
import { nameOf, type Port } from './port.ts'
import { UserWebSocket } from './web-socket.ts'

export interface ListenerOptions {
  ports: Port[]
  limits: UserLimits
  proxies?: readonly string[] | undefined
  origins: Origins
  serviceName?: string | undefined
  /** Serves the plain HTTP requests of one port. */
  http?: { port: Port; front: HttpFront } | undefined
  log: Logger
  /** Clock, ms. */
  now: () => number
  /** Receives each upgraded connection. With `isOneTooMany`, it exceeded the rate limit and must be told so. */
  onSocket: (port: Port, ws: UserWebSocket, socket: Socket, addressGroup: string, isOneTooMany: boolean) => void
  /** True if too many connections are being refused by close code. Further refusals are then an HTTP 503. */
  isFlooded: () => boolean
  /** True while users wait for answers. New connections are delayed during that time. */
  isBusy: () => boolean
}

const REFUSAL_LOG_MS = 60_000
/** Sockets beyond the limits that are let in far enough to hear why they are refused. */
const REFUSAL_SOCKETS = 64
/** Limits new connections while users wait for answers, since each handshake costs about a millisecond. */
const NEWCOMERS = { perSecond: 100, waitingMax: 512, waitMaxMs: 5000 }

/** Applies one set of limits to the sockets of all ports. */
export class Listener {
  readonly #options: ListenerOptions
  readonly #sockets = new Set<Socket>()
  readonly #socketsOf = new Counts<string>()
  /** The names of the sockets that will be told why they are refused. */
  readonly #toRefuse = new Set<string>()
  readonly #rates: ConnectionRates
  readonly #proxies: TrustedProxies | undefined
  readonly #acceptQueue: AcceptQueue
  readonly #upgrader: WebSocketServer
  readonly #socketsMax: number
  #refused = 0
  #refusalLoggedMs = Number.NEGATIVE_INFINITY

  constructor(options: ListenerOptions) {
    this.#options = options
    const { limits } = options
    this.#socketsMax = limits.connections + limits.pendingHandshakes + REFUSAL_SOCKETS
    this.#rates = new ConnectionRates(limits, options.now)
    this.#proxies = options.proxies && new TrustedProxies(options.proxies)
    this.#acceptQueue = new AcceptQueue({ ...NEWCOMERS, isBusy: options.isBusy, now: options.now })
    const upgrade: ServerOptions<typeof UserWebSocket> & { closeTimeout: number; maxFragments: number } = {
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      autoPong: false,
      // Each connection delivers one message per turn of the event loop, so a burst cannot hold up the others.
      allowSynchronousEvents: false,
      maxPayload: limits.messageBytes,
      maxFragments: fragmentsMax(limits.messageBytes),
      closeTimeout: limits.closeMs,
      WebSocket: UserWebSocket
    }
    this.#upgrader = new WebSocketServer(upgrade as ServerOptions)
  }

  /** Connections that the rate limits have refused. */
  get refused(): number {
    return this.#refused
  }

  /** Counts a new connection against the rates. */
  arrive(address: string): Arrival {
    const arrival = this.#rates.arrive(address)
    if (arrival !== 'in') this.#noteRefused(address)
    return arrival
  }

  /** Rejects with a ListenError, and leaves no port open then. */
  async start(): Promise<void> {
    const { http } = this.#options
    try {
      for (const port of this.#options.ports) {
        await port.listen(this.#socketsMax, {
          idleMs: this.#options.proxies?.length ? IDLE_MS.behindProxy : IDLE_MS.direct,
          connection: (socket) => this.#admit(socket),
          upgrade: (request, socket, head, decline) => {
            const upgrade = () => this.#upgrade(port, request, socket, head)
            if (port !== http?.port) return upgrade()
            http.front.handOver(socket, /websocket/i.test(request.headers.upgrade ?? '') ? upgrade : decline)
          },
          clientError: port === http?.port ? (error, socket) => http.front.refuseMalformed(error, socket) : undefined,
          request:
            port === http?.port
              ? (request, response) =>
                  http.front.take(
                    request,
                    response,
                    this.#callerOf(request),
                    this.#toRefuse.has(nameOf(request.socket))
                  )
              : undefined
        })
      }
    } catch (error) {
      for (const port of this.#options.ports) port.close()
      throw error
    }
  }

  /** Takes no more connections; those that speak WebSocket already stay. */
  stopAccepting(): void {
    for (const port of this.#options.ports) port.close()
    this.#acceptQueue.close()
    this.#options.http?.front.stopAccepting()
  }

  /** Destroys the sockets that remain after `stopAccepting`, and waits for them. */
  async stop(): Promise<void> {
    const gone = [...this.#sockets].map(
      (socket) => new Promise<void>((resolve) => socket.once('close', () => resolve()))
    )
    for (const socket of this.#sockets) socket.destroy()
    await Promise.all(gone)
    this.#upgrader.close()
  }

  /** Drops a socket if there is no room even to explain a refusal. This also bounds silent sockets. */
  #admit(socket: Socket): void {
    // A socket comes again after a declined upgrade.
    if (this.#sockets.has(socket)) return
    if (this.#sockets.size >= this.#socketsMax) return void socket.destroy()
    const address = socket.remoteAddress ?? ''
    // A proxy's socket counts for its client, whom only the request names.
    if (!this.#proxies?.has(address) && !this.#countFor(addressGroupOf(address), socket)) return void socket.destroy()
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
  }

  /** Counts a socket against the limits of an address. Returns false if it must be dropped. */
  #countFor(group: string, socket: Socket): boolean {
    const { limits, http } = this.#options
    const count = this.#socketsOf.of(group)
    const hasMadeRoom = count >= limits.connectionsPerAddress && http?.front.closeIdle(group)
    if (count >= limits.connectionsPerAddress + REFUSAL_SOCKETS && !hasMadeRoom) return false
    const arrival = this.arrive(group)
    if (arrival === 'dropped') return false
    const name = nameOf(socket)
    if (arrival === 'told') this.#toRefuse.add(name)
    this.#socketsOf.add(group, 1)
    socket.once('close', () => {
      this.#toRefuse.delete(name)
      this.#socketsOf.add(group, -1)
    })
    return true
  }

  /** Logs at most once a minute, so that a flood of connections does not flood the log. */
  #noteRefused(address: string): void {
    this.#refused += 1
    const { now, log } = this.#options
    if (now() - this.#refusalLoggedMs < REFUSAL_LOG_MS) return
    this.#refusalLoggedMs = now()
    log.warn(
      { address, refused: this.#refused },
      'New user connections arrive faster than pubmaxconnrate or pubmaxaddrconnrate.'
    )
  }

  #groupOf(request: IncomingMessage): string {
    const address = request.socket.remoteAddress ?? ''
    const client = this.#proxies?.findClient(address, String(request.headers['x-forwarded-for'] ?? ''))
    return addressGroupOf(client ?? address)
  }

  #callerOf(request: IncomingMessage): Caller {
    const { socket, headers } = request
    const forwarded = this.#proxies?.has(socket.remoteAddress ?? '') ? headers['x-forwarded-proto'] : undefined
    // In a chain of proxies, the first one has met the caller.
    const isOverTls = forwarded === undefined ? 'encrypted' in socket : /^https\s*(,|$)/i.test(String(forwarded))
    return { address: this.#groupOf(request), isOverTls }
  }

  #upgrade(port: Port, request: IncomingMessage, socket: Socket, head: Buffer): void {
    const address = socket.remoteAddress ?? ''
    const group = this.#groupOf(request)
    if (this.#proxies?.has(address) && !this.#countFor(group, socket)) return void socket.destroy()
    // The socket has no other error listener until the upgrade is done.
    const ignore = (): void => {}
    socket.on('error', ignore)
    if (!hasOneHost(request)) return void this.#refuse(socket, '400 Bad Request', ONE_HOST)
    if (isMisdirected(request, this.#options.serviceName))
      return void this.#refuse(socket, '421 Misdirected Request', MISDIRECTED)
    const foreign = this.#options.origins.findRefusal(request)
    if (foreign !== null) return void this.#refuse(socket, '403 Forbidden', foreign.message)
    if (this.#options.isFlooded()) {
      this.#refuse(socket)
      return
    }
    this.#acceptQueue.enter(group, {
      // The system reports that a client has closed its side only once the socket is read.
      isGone: () => socket.destroyed || !socket.readable,
      refuse: () => this.#refuse(socket),
      letIn: () => {
        socket.off('error', ignore)
        this.#upgrader.handleUpgrade(request, socket, head, (ws) =>
          this.#options.onSocket(port, ws as UserWebSocket, socket, group, this.#toRefuse.has(nameOf(socket)))
        )
      }
    })
  }

  #refuse(socket: Socket, status = '503 Service Unavailable', reason = 'too many connections'): void {
    socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n${reason}\n`)
    setTimeout(() => socket.destroy(), this.#options.limits.closeMs).unref()
  }
}
