/**
 * Manages the WebSocket of a `HotPocketClient`. It connects to the given URLs round-robin, reconnects with backoff
 * after a loss, and fails over when another part of the client gives up on a node. At most one connection is in use.
 * While that is to an untrusted node, it probes the trusted ones, and returns to the first that is current.
 */
import { ReconnectBackoff } from './backoff.ts'
import type { CallLine } from './calls/line.ts'
import type { ClientEmitter } from './client-events.ts'
import { dialFirst, redial } from './dialing.ts'
import { HotPocketClientError } from './errors.ts'
import { closedError, discard, type OpenConnection, openConnection } from './handshake.ts'
import type { KeyPair } from './keys.ts'
import type { Settings } from './options.ts'
import type { ReadHost } from './reading.ts'
import { MALFORMED } from './transfers.ts'
import { Confirmer } from './verified/confirmer.ts'
import { VerifiedReads } from './verified/reads.ts'
import { probe } from './verified/trusted-nodes.ts'
import { type Ending, Waiters } from './waiting.ts'
import { OPEN } from './web-socket.ts'

/** Requests and reads rely on these notices. */
const OWN_NOTICES = [
  'input_rate',
  'inputs_unread',
  'requests_settled',
  'not_listening',
  'listening',
  'cut_off',
  'condition'
]

/** The client's side of the connector. */
interface Host {
  emitter: ClientEmitter
  line: CallLine
  opened(): void
  receive(connection: OpenConnection, data: unknown): void
  lost(error: HotPocketClientError): void
}

/** Keeps a client connected to one of its nodes, until the client ends. */
export class Connector {
  connection: OpenConnection | null = null
  #urlIndex = 0
  /** The attempts to connect since the last one that succeeded. */
  #attempts = 0
  isEnded = false
  /** The calls of `close` that wait for the connection to end. */
  readonly #closing: (() => void)[] = []
  #detachSignal = (): void => {}
  readonly #urls: string[]
  readonly #keyPair: KeyPair
  readonly #options: Settings
  readonly #host: Host
  readonly #backoff: ReconnectBackoff
  readonly #abort = new AbortController()
  /** Ends the attempts to connect, when the client ends or a probe has succeeded. */
  #dialing = new AbortController()
  /** Ends the probes. It is set from a connection to an untrusted node until the next one to a trusted node. */
  #probing: AbortController | null = null
  #handshakeTimer: ReturnType<typeof setTimeout> | undefined
  /** The calls that wait for the next connection. */
  readonly #unsent = new Waiters<object, null, null>()

  constructor(urls: string[], keyPair: KeyPair, options: Settings, host: Host) {
    this.#urls = urls
    this.#keyPair = keyPair
    this.#options = options
    this.#host = host
    this.#backoff = new ReconnectBackoff(options)
    this.#abort.signal.addEventListener('abort', () => {
      this.#dialing.abort()
      this.#probing?.abort()
    })
  }

  /** Calls `end` when the caller's signal aborts. */
  endOn(signal: AbortSignal | undefined, end: () => void): void {
    signal?.addEventListener('abort', end)
    if (signal?.aborted) this.#abort.abort()
    this.#detachSignal = () => signal?.removeEventListener('abort', end)
  }

  async connectFirst(): Promise<void> {
    const opened = await dialFirst(() => this.#open(), this.#urls.length, this.#abort.signal).catch(
      (error: unknown) => {
        this.#detachSignal()
        throw error
      }
    )
    // The event is deferred until `connect` has resolved, so that the caller can add listeners.
    setTimeout(() => this.connection === opened && this.#emitOpen(opened))
  }

  /** Connects to the next URL in round-robin order. */
  async #open(): Promise<OpenConnection> {
    const url = this.#urls[this.#urlIndex++ % this.#urls.length] as string
    const { connectTimeoutMs, lastConnectTimeoutMs } = this.#options
    const { signal } = this.#dialing
    const timeoutMs = ++this.#attempts < this.#urls.length ? connectTimeoutMs : lastConnectTimeoutMs
    const connection = await this.#dial(url, timeoutMs, signal)
    if (signal.aborted) {
      discard(connection.socket)
      throw new HotPocketClientError('aborted', 'connecting was aborted', { url })
    }
    this.#adopt(connection)
    return connection
  }

  #isUntrusted(url: string): boolean {
    return this.#options.trust?.includes(url) === false
  }

  async #dial(url: string, timeoutMs: number, signal: AbortSignal): Promise<OpenConnection> {
    const { seen } = this.#host.line
    const { network } = this.#options
    const notices = [...new Set([...this.#options.notices, ...OWN_NOTICES])]
    const options = { ...this.#options, keyPair: this.#keyPair, notices, seen, timeoutMs, signal }
    const connection = await openConnection(url, options).catch((error: HotPocketClientError) => {
      throw this.#isUntrusted(url) ? withoutClaims(error, url) : error
    })
    if (!this.#isUntrusted(url)) return connection
    connection.calls.isUntrusted = true
    const confirmer = new Confirmer(connection.calls, this.#keyPair, { ...this.#options, network: network ?? '' })
    return { ...connection, reads: new VerifiedReads(confirmer, seen) }
  }

  #adopt(connection: OpenConnection): void {
    this.connection = connection
    this.#attempts = 0
    this.#host.opened()
    this.#backoff.opened()
    const { socket, backlog, url, calls } = connection
    const listen = (): void => {
      if (this.connection !== connection) return
      socket.onmessage = (event: { data: unknown }) => this.#receive(connection, event.data)
      for (const data of backlog.splice(0)) this.#receive(connection, data)
    }
    // The backlog waits until the caller of `connect` has added its listeners.
    if (backlog.length === 0) listen()
    else setTimeout(listen)
    socket.onerror = () => {}
    socket.onclose = (event: { code: number; reason: string }) => {
      // An untrusted node must not end the client with its code, or put its words into an error.
      if (calls.isUntrusted) this.#lose(url, this.isEnded && event.code === 1000 ? 1000 : 1006, '')
      else this.#lose(url, event.code, event.reason)
    }
    for (const call of this.#unsent.values()) call.resolve(null)
    if (calls.isUntrusted) {
      const check = () => calls.rate === null && this.leave('it has not finished its handshake')
      this.#handshakeTimer = setTimeout(check, this.#options.lastConnectTimeoutMs)
      this.#startProbes()
    } else {
      this.#probing?.abort()
      this.#probing = null
    }
  }

  #startProbes(): void {
    if (this.#probing !== null || !this.#options.reconnect) return
    this.#probing = new AbortController()
    const { signal } = this.#probing
    for (const url of this.#urls.filter((each) => !this.#isUntrusted(each))) {
      const open = () => this.#dial(url, this.#options.connectTimeoutMs, signal)
      void probe(open, this.#host.line.seen, signal, (connection) => this.#returnTo(connection))
    }
  }

  /** Nothing is lost by the move, because all that goes to an untrusted node is signed, and so can be sent again. */
  #returnTo(connection: OpenConnection): void {
    this.leave('a trusted node is back')
    // A listener of the event `close` may have closed the client.
    if (this.isEnded) return void discard(connection.socket)
    this.#dialing.abort()
    this.#dialing = new AbortController()
    this.#urlIndex = this.#urls.indexOf(connection.url) + 1
    this.#adopt(connection)
    this.#emitOpen(connection)
  }

  #receive(connection: OpenConnection, data: unknown): void {
    if (this.connection !== connection) return
    const message = this.#host.line.transfers.take(data, connection.calls.tag, connection.calls.sent)
    if (message === MALFORMED) {
      discard(connection.socket)
      this.#lose(connection.url, 1006, 'it sent a malformed piece of a large message')
    } else if (message !== null) this.#host.receive(connection, message)
  }

  #emitOpen({ url, challenge }: OpenConnection): void {
    this.#host.emitter.emit('open', { url, challenge })
  }

  readsOf(signal: Ending): ReturnType<ReadHost['connect']> {
    if (this.connection?.socket.readyState === OPEN) return this.connection.reads
    return this.waitForConnection(signal).then(() => this.readsOf(signal))
  }

  async waitForConnection(signal: Ending): Promise<void> {
    if (this.isEnded) throw new HotPocketClientError('not_connected', 'the client has ended: connect again')
    await this.#unsent.wait({}, null, signal)
  }

  #end(error: HotPocketClientError): void {
    this.isEnded = true
    this.#detachSignal()
    this.#unsent.rejectAll(error)
    this.#host.line.end(error)
  }

  /** Ends all calls, and waits until the connection is closed. */
  async close(): Promise<void> {
    this.#end(new HotPocketClientError('aborted', 'the client was closed'))
    this.#abort.abort()
    const connection = this.connection
    if (connection === null) return
    await new Promise<void>((resolve) => {
      this.#closing.push(resolve)
      connection.socket.close(1000, 'the user leaves')
    })
  }

  /** Drops an unresponsive node, and fails over. It does not wait for the closing handshake, which may never finish. */
  leave(reason: string): boolean {
    const connection = this.connection
    if (connection === null || this.isEnded || !this.#options.reconnect) return false
    connection.reads.isLeft = true
    discard(connection.socket)
    this.#lose(connection.url, 1006, reason)
    return true
  }

  #lose(url: string, code: number, reason: string): void {
    clearTimeout(this.#handshakeTimer)
    this.#backoff.lost()
    const error = closedError(url, code, reason)
    this.#host.lost(error)
    this.connection?.reads.lose(error)
    this.connection = null
    this.#host.line.lose(error)
    const isOver = this.#abort.signal.aborted
    const willReconnect = !isOver && this.#options.reconnect && error.code !== 'refused'
    this.#host.emitter.emit('close', { url, code, reason, willReconnect })
    for (const resolve of this.#closing.splice(0)) resolve()
    const reopen = async () => this.#emitOpen(await this.#open())
    const report = (failure: HotPocketClientError) => this.#host.emitter.emit('error', failure)
    if (willReconnect) void redial(reopen, this.#backoff, this.#dialing.signal, report)
    else if (!isOver) {
      // The code `closed` means an unknown outcome, but the calls that wait for a connection were never sent.
      const unsent = new HotPocketClientError('not_connected', error.message, {
        url,
        closeCode: code,
        closeReason: reason
      })
      this.#end(error.code === 'closed' ? unsent : error)
      this.#host.emitter.emit('error', error)
    }
  }
}

/** Applications act on codes such as `unaccepted_recovery`, for which an untrusted node's word is not enough. */
function withoutClaims(error: HotPocketClientError, url: string): HotPocketClientError {
  if (error.url === undefined || error.code === 'aborted' || error.code === 'timeout') return error
  let { message } = error
  if (error.closeCode !== undefined) message = `${url} closed the connection: code ${error.closeCode}`
  else if (error.code === 'unaccepted_recovery') message = `${url} names other recoveries than this client accepts`
  return new HotPocketClientError('connect_failed', message, { url })
}
