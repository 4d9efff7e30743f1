/**
 * Repairs for the whole process, which shim.ts installs. Test: shim.test.ts. The faults:
 *
 * - Node 20 lacks `Promise.withResolvers` and a global `WebSocket`, and libp2p 3 needs both.
 * - @libp2p/websockets 10 throws the `ErrorEvent` of a failed dial, which makes the reconnect queue give up.
 * - It leaves a connecting socket open when the dial is aborted.
 * - Its `abort()` closes with code 1006. A WebSocket refuses that code and stays open for ever.
 * - A WebSocket without an error listener ends the process when its peer sends an invalid frame.
 * - libp2p keeps asking for this machine's addresses, and that call throws when no descriptor is left.
 */
import type { IncomingMessage } from 'node:http'
import os, { type networkInterfaces } from 'node:os'
import type { Duplex } from 'node:stream'
import { WebSocket, WebSocketServer } from 'ws'
import { internalsOf } from '../../base/internals.js'
import { messageOf } from '../../base/thrown.js'
import { lookup } from '../addresses/dns-lookup.js'

/**
 * A WebSocket message beyond these limits ends the connection. libp2p sends each Noise frame of 64 KiB whole.
 * Fragments are limited too, because each costs some hundred bytes of memory.
 */
export const WEBSOCKET_LIMITS = { maxPayload: 1024 * 1024, maxFragments: 64, maxBufferedChunks: 4096 }

/** The code that @libp2p/websockets closes with to abort; it may not be sent on the wire (RFC 6455, 7.4.1). */
const ABNORMAL_CLOSURE = 1006

type ErrorListener = (event: unknown) => void
type AnyListener = ErrorListener | { handleEvent: ErrorListener }

function errorOfEvent(event: unknown): Error {
  const cause = event instanceof Error ? event : (event as { error?: unknown } | null)?.error
  if (cause instanceof AggregateError && cause.message === '') {
    return new Error(cause.errors.map((each) => messageOf(each)).join(', '))
  }
  return cause instanceof Error ? cause : new Error('WebSocket connection failed')
}

/** Both dialled and accepted connections use this class. */
export class RepairedWebSocket extends WebSocket {
  // Set up on first use: the base constructor may already add listeners.
  #wrapped?: Map<AnyListener, ErrorListener>

  constructor(address: string | URL, protocols?: string | string[] | object, options?: object) {
    const dialled = address !== null
    super(
      address,
      protocols as string[] | undefined,
      dialled ? { ...WEBSOCKET_LIMITS, perMessageDeflate: false, lookup, ...options } : options
    )
    this.on('error', () => {})
  }

  override addEventListener(type: string, listener: unknown, options?: unknown): void {
    const add = super.addEventListener as (type: string, listener: unknown, options?: unknown) => void
    if (type !== 'error' || listener === null || listener === undefined) {
      add.call(this, type, listener, options)
      return
    }
    this.#wrapped ??= new Map()
    const given = listener as AnyListener
    if (this.#wrapped.has(given)) return
    const wrapped: ErrorListener = (event) => {
      const error = errorOfEvent(event)
      if (typeof given === 'function') given.call(this, error)
      else given.handleEvent(error)
    }
    this.#wrapped.set(given, wrapped)
    add.call(this, type, wrapped, options)
  }

  override removeEventListener(type: string, listener: unknown): void {
    const remove = super.removeEventListener as (type: string, listener: unknown) => void
    const given = listener as AnyListener
    const wrapped = type === 'error' ? this.#wrapped?.get(given) : undefined
    if (wrapped !== undefined) this.#wrapped?.delete(given)
    remove.call(this, type, wrapped ?? listener)
    // The dial was given up.
    if (type === 'open' && this.readyState === WebSocket.CONNECTING) this.terminate()
  }

  override close(code?: number, reason?: string | Buffer): void {
    if (code === ABNORMAL_CLOSURE) this.terminate()
    else super.close(code, reason)
  }
}

interface Resolvers<T> {
  promise: Promise<T>
  resolve: (value: T | PromiseLike<T>) => void
  reject: (reason?: unknown) => void
}

function withResolvers<T>(this: PromiseConstructor): Resolvers<T> {
  let resolve!: Resolvers<T>['resolve']
  let reject!: Resolvers<T>['reject']
  const promise = new this<T>((onResolve, onReject) => {
    resolve = onResolve
    reject = onReject
  })
  return { promise, resolve, reject }
}

function installShim(): void {
  // ws would silently ignore options that it does not know.
  const { options } = new WebSocketServer({ noServer: true })
  internalsOf<typeof WEBSOCKET_LIMITS & { WebSocket: unknown }>('ws', options, [
    'maxPayload',
    'maxFragments',
    'maxBufferedChunks',
    'WebSocket'
  ])
  if (!('withResolvers' in Promise)) {
    Object.defineProperty(Promise, 'withResolvers', { value: withResolvers, writable: true, configurable: true })
  }
  if ((globalThis.WebSocket as unknown) === RepairedWebSocket) return
  Object.defineProperty(globalThis, 'WebSocket', { value: RepairedWebSocket, writable: true, configurable: true })

  const { networkInterfaces } = os
  let interfaces: ReturnType<typeof networkInterfaces> = {}
  os.networkInterfaces = () => {
    try {
      interfaces = networkInterfaces()
    } catch {
      // The previous result holds.
    }
    return interfaces
  }

  // The listener of @libp2p/websockets makes its own server and offers no way to name the class of its sockets.
  const upgrade = WebSocketServer.prototype.handleUpgrade
  type UpgradeDone = (client: WebSocket, request: IncomingMessage) => void
  WebSocketServer.prototype.handleUpgrade = function (
    this: WebSocketServer,
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    done: UpgradeDone
  ): void {
    const options = this.options as { WebSocket?: unknown }
    if (options.WebSocket === undefined || options.WebSocket === WebSocket) options.WebSocket = RepairedWebSocket
    upgrade.call(this, request, socket, head, done)
  }
}

installShim()
