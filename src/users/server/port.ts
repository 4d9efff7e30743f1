/**
 * One listening TCP port for users. It sets up Node.js's HTTP and TLS servers with timeouts and header limits, and
 * emits sockets, requests and upgrades to `Listener`. A port can accept both TLS and plain connections, which it
 * distinguishes by their first byte.
 */

import { once } from 'node:events'
import { createServer, type Server as HttpServer, type IncomingMessage, type RequestListener } from 'node:http'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:https'
import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from 'node:net'
import { CodedError } from '../../base/util/coded-error.ts'
import { internalsOf } from '../../base/util/internals.ts'
import { errorCodeOf, messageOf } from '../../base/util/thrown.ts'
import { hasBody } from '../http/body.ts'
import { ReadLag } from './read-lag.ts'

export interface TlsFiles {
  /** PEM. */
  cert: Buffer | string
  /** PEM. */
  key: Buffer | string
}

export interface PortOptions {
  /** The key of hp.cfg that sets this port. */
  key: string
  host: string
  /** 0 takes a free port. */
  port: number
  tls?: TlsFiles
  /** With `tls`, the port speaks plain ws:// as well. */
  allowsPlain?: boolean
}

export interface PortEvents {
  /** Receives each new socket, and may destroy it. */
  connection(socket: Socket): void
  /** @param decline has the request served as if it offered no upgrade. No earlier response may be under way. */
  upgrade(request: IncomingMessage, socket: Socket, head: Buffer, decline: () => void): void
  /** Without it, the port serves only WebSockets. It must bound the time of a body itself. */
  request?: RequestListener | undefined
  /** Receives what Node.js cannot parse, and must destroy the socket. Without it, Node.js answers with a bare status. */
  clientError?: ((error: Error, socket: Socket) => void) | undefined
  /** How long a connection may wait for its next request, ms. */
  idleMs: number
}

/** Why the server could not listen; `message` names the address and the remedy. */
export class ListenError extends CodedError<string> {
  override readonly name = 'ListenError'
}

/** Browsers send all cookies of a host, to each of its ports and with WebSockets too. */
const HEADER_BYTES = 32 * 1024
/** Every TLS connection begins with this record type, and no HTTP request does. */
const TLS_HANDSHAKE = 0x16

/** Owns the servers of one port. */
export class Port {
  readonly #options: PortOptions
  readonly #handshakeMs: number
  #server: Server | null = null
  #plain: HttpServer | null = null
  #secure: TlsServer | null = null
  #renewed: TlsFiles | undefined
  #readLag: ReadLag | undefined
  /** Node.js enforces HTTP timeouts only in a server that listens itself, so a port with two servers needs its own. */
  readonly #deadlines = new Map<string, NodeJS.Timeout>()

  constructor(options: PortOptions, handshakeMs: number) {
    this.#options = options
    this.#handshakeMs = handshakeMs
  }

  get isListening(): boolean {
    return this.#server?.listening ?? false
  }

  /** The PEM chain that new connections get. */
  get certificate(): TlsFiles['cert'] | undefined {
    return (this.#renewed ?? this.#options.tls)?.cert
  }

  address(): AddressInfo | null {
    const address = this.#server?.address()
    return typeof address === 'object' ? address : null
  }

  url(): string | null {
    const address = this.address()
    if (address === null) return null
    const host = address.family === 'IPv6' ? `[${address.address}]` : address.address
    return `${this.#secure === null ? 'ws' : 'wss'}://${host}:${address.port}`
  }

  /** Rejects with a ListenError: port taken, address not of this machine, bad certificate. */
  async listen(maxConnections: number, events: PortEvents): Promise<void> {
    const { host, port } = this.#options
    const server = this.#createServer(events.request)
    const readLag = new ReadLag(this.#checkMs)
    this.#readLag = readLag
    server.maxConnections = maxConnections
    server.on('connection', events.connection)
    for (const http of [this.#plain, this.#secure].filter((each) => each !== null)) {
      // Node.js ignores the headers beyond this count, so a client could push a proxy's out. Their bytes are bounded.
      http.maxHeadersCount = 0
      http.keepAliveTimeout = events.idleMs
      extendTimeouts(http, readLag)
      if (events.request !== undefined) answerHalfClosed(http)
      if (events.clientError !== undefined) http.on('clientError', events.clientError)
      http.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
        clearTimeout(this.#deadlines.get(nameOf(socket)))
        events.upgrade(request, socket, head, () => declineUpgrade(http, request, socket, head))
      })
      // Node.js would otherwise answer `Expect` by itself, outside all limits, and ask for bodies that will be refused.
      if (events.request !== undefined) http.on('checkContinue', events.request).on('checkExpectation', events.request)
    }
    this.#server = server
    // Beyond the backlog, the system drops packets, and their senders back off for longer than the timeouts allow.
    await once(server.listen({ host, port, backlog: maxConnections }), 'listening').catch((error: Error) => {
      throw describeListenError(error, this.#options)
    })
    // Failing accepts (no file descriptors left) come here; the server goes on.
    server.on('error', () => {})
  }

  /** Applies to new connections. If the certificate is unusable, this throws and the old one stays. */
  useCertificate(tls: TlsFiles): void {
    if (this.#secure === null) return
    this.#secure.setSecureContext(tls)
    this.#renewed = tls
  }

  /** Frees the port. WebSockets stay, and so do requests that are under way. */
  close(): void {
    this.#readLag?.stop()
    this.#server?.close()
    this.#server = null
    for (const http of [this.#plain, this.#secure]) http?.closeIdleConnections()
  }

  /** The interval at which timeouts are checked. */
  get #checkMs(): number {
    return Math.min(1_000, this.#handshakeMs)
  }

  #createServer(serve: RequestListener | undefined): Server {
    const { tls, allowsPlain = false } = this.#options
    const http = {
      // A paused socket would otherwise go on reading small messages until its buffer is full. TLS ignores this.
      highWaterMark: 1,
      // Node.js would refuse a request without a host, and give no reason.
      requireHostHeader: false,
      maxHeaderSize: HEADER_BYTES,
      headersTimeout: this.#handshakeMs,
      requestTimeout: serve === undefined ? this.#handshakeMs : 0,
      connectionsCheckingInterval: this.#checkMs,
      // Node.js 26 keeps the body of an upgrade to itself, so `declineUpgrade` could not have it parsed again. Releases
      // that lack this option leave the body in the socket.
      shouldUpgradeCallback: (request: IncomingMessage) => !hasBody(request)
    }
    this.#plain = createServer(http, serve ?? refuseRequest)
    if (tls === undefined) return this.#plain
    try {
      this.#secure = createTlsServer({ ...http, ...tls, handshakeTimeout: this.#handshakeMs }, serve ?? refuseRequest)
    } catch (error) {
      const cause = messageOf(error)
      throw new ListenError('BAD_CERTIFICATE', `the TLS certificate or key of the user port is not usable: ${cause}`)
    }
    return allowsPlain ? createTcpServer({ noDelay: true }, (socket) => this.#route(socket)) : this.#secure
  }

  /** Hands a socket to the TLS server or to the plain server, as its first byte says. */
  #route(socket: Socket): void {
    const name = nameOf(socket)
    // The TLS handshake and the HTTP request have `handshakeMs` each.
    const deadline = setTimeout(() => socket.destroy(), 2 * this.#handshakeMs)
    this.#deadlines.set(name, deadline)
    socket.on('error', () => {})
    socket.once('close', () => {
      clearTimeout(deadline)
      this.#deadlines.delete(name)
    })
    socket.once('data', (first: Buffer) => {
      socket.pause().unshift(first)
      if (first[0] === TLS_HANDSHAKE) return void this.#secure?.emit('connection', socket)
      socket.allowHalfOpen = true
      this.#plain?.emit('connection', socket)
      socket.resume()
    })
  }
}

/**
 * A caller that has closed its sending side may still want the answer (RFC 9112, 9.6). Node.js would close the connection,
 * and its only switch against that is undocumented. With it, the connection closes after the last response.
 */
function answerHalfClosed(server: HttpServer | TlsServer): void {
  internalsOf<{ httpAllowHalfOpen: boolean }>('Node.js', server, ['httpAllowHalfOpen']).httpAllowHalfOpen = true
  server.on('secureConnection', (socket) => {
    socket.allowHalfOpen = true
  })
}

/**
 * Node.js checks its timeouts before it reads the sockets. After one long turn of the event loop, it would answer 408 to
 * requests that have arrived in time and lie unread. It reads both properties anew for each check.
 */
function extendTimeouts(server: HttpServer | TlsServer, lag: ReadLag): void {
  for (const name of ['headersTimeout', 'requestTimeout'] as const) {
    const ms = server[name]
    if (ms > 0) Object.defineProperty(server, name, { get: () => ms + lag.ms })
  }
}

/** Names a connection by its two ends, because TLS wraps the socket object. */
export function nameOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`
}

/**
 * Java's client and `curl --http2` offer an upgrade to HTTP/2, and Node.js treats every such offer as an upgrade. To
 * decline it, this pushes the request back into the socket without its `Upgrade` header, and has the server parse it
 * again.
 */
function declineUpgrade(server: HttpServer | TlsServer, request: IncomingMessage, socket: Socket, head: Buffer): void {
  const lines = Object.entries(request.headersDistinct)
    .filter(([name]) => name !== 'upgrade')
    .flatMap(([name, values = []]) => values.map((value) => `${name}:${value}\r\n`))
  const text = `${request.method} ${request.url} HTTP/${request.httpVersion}\r\n${lines.join('')}\r\n`
  socket.unshift(Buffer.concat([Buffer.from(text, 'latin1'), head]))
  const ignore = (): void => {}
  socket.on('error', ignore)
  // Thousands of such requests may follow each other, and would all be served in one turn of the event loop.
  setImmediate(() => {
    if (socket.destroyed) return
    socket.off('error', ignore)
    server.emit('encrypted' in socket ? 'secureConnection' : 'connection', socket)
  })
}

const refuseRequest: RequestListener = (_request, response) => {
  response.writeHead(426, { Connection: 'close', 'Content-Type': 'text/plain', Upgrade: 'websocket' })
  response.end('this port speaks WebSocket\n')
}

function describeListenError(error: Error, { key, host, port }: PortOptions): ListenError {
  const code = errorCodeOf(error) ?? 'LISTEN_FAILED'
  const place = `${host}:${port}`
  if (code === 'EADDRINUSE') {
    return new ListenError(code, `user port ${place} is taken by another program: stop it or choose another ${key}`)
  }
  if (code === 'EACCES' && port < 1024) {
    return new ListenError(
      code,
      `no permission to listen on ${place}: choose ${key === 'hpport' ? 'an' : 'a'} ${key} of 1024 or more`
    )
  }
  if (code === 'EADDRNOTAVAIL' || code === 'ENOTFOUND') {
    return new ListenError(code, `${host} is not an address of this machine: set ip to one, or to 0.0.0.0`)
  }
  return new ListenError(code, `cannot listen on ${place}: ${error.message}`)
}
