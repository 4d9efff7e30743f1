/**
 * Patches the transport @libp2p/websockets, to bound the size of messages and to prevent leaked sockets.
 * The patches apply only to this node's sockets, not to those of a program that embeds it.
 * Test: websockets.test.ts.
 */

import { once } from 'node:events'
import type { Socket } from 'node:net'
import {
  ConnectionFailedError,
  type Listener,
  type MultiaddrConnection,
  type Transport,
  type Upgrader
} from '@libp2p/interface'
import { type WebSocketsComponents, webSockets } from '@libp2p/websockets'
import type { Multiaddr } from '@multiformats/multiaddr'
import { multiaddrToUri } from '@multiformats/multiaddr-to-uri'
import { WebSocket, type WebSocketServer } from 'ws'
import { openSocket } from '../../base/net/open-socket.ts'
import { internalsOf } from '../../base/util/internals.ts'
import { toError } from '../../base/util/thrown.ts'
import { lookup } from '../addresses/dns-lookup.ts'
import { ProxyFailure } from '../wire/deadline.ts'

const LIBRARY = '@libp2p/websockets'

/**
 * A WebSocket message beyond these limits ends the connection. libp2p sends each Noise frame of 64 KiB whole.
 * Fragments are limited too, because each costs some hundred bytes of memory.
 */
const LIMITS = { maxPayload: 1024 * 1024, maxFragments: 64, maxBufferedChunks: 4096 }

interface DialSteps {
  signal: AbortSignal
  onProgress?: (event: Event) => void
}

interface Dialer {
  _connect(address: Multiaddr, options: DialSteps): Promise<WebSocket>
}

export function repairedWebSockets(
  mayUseProxy: (address: Multiaddr) => boolean = () => false
): (components: WebSocketsComponents) => Transport {
  // ../fairness/inbound-sockets.ts times each handshake, and may queue one for longer than the library would wait.
  const create = webSockets({ inboundHandshakeTimeout: 0 })
  return (components) => {
    const transport = create(components)
    const dialer = internalsOf<Dialer>(LIBRARY, transport, ['_connect'])
    dialer._connect = (address, options) => connect(multiaddrToUri(address), options, mayUseProxy(address))
    const dial = transport.dial.bind(transport)
    transport.dial = (address, options) => dial(address, { ...options, upgrader: abortOnFailure(options.upgrader) })
    const createListener = transport.createListener.bind(transport)
    transport.createListener = (options) =>
      noteForwarded(limitAccepted(createListener({ ...options, upgrader: abortOnFailure(options.upgrader) })))
    return transport
  }
}

/**
 * Fault: a dial takes the global `WebSocket`, which has no options for limits or names.
 * Repair: this function opens the socket.
 */
async function connect(url: string, { signal, onProgress }: DialSteps, mayUseProxy: boolean): Promise<WebSocket> {
  signal.throwIfAborted()
  const onStep = () => onProgress?.(new Event('websockets:open-connection'))
  const onProxyFailure = (error: unknown) => onProgress?.(new ProxyFailure(error))
  const createConnection = openSocket(url, signal, { onStep, onProxyFailure, mayUseProxy })
  const socket = new WebSocket(url, [], { ...LIMITS, perMessageDeflate: false, lookup, createConnection })
  // An invalid frame would end the process. ws closes the socket after an error.
  socket.on('error', () => {})
  socket.binaryType = 'arraybuffer'
  try {
    await once(socket, 'open', { signal })
    return socket
  } catch (error) {
    socket.terminate()
    if (signal.aborted) throw new ConnectionFailedError(`Could not connect to ${url}`)
    throw error
  }
}

/**
 * Fault: a dialled WebSocket stays open when the handshake on it fails. An accepted one is closed gracefully, and if
 * its peer does not read, that ends in a rejection that nobody handles.
 * Repair: the socket is aborted. The transport uses only these two functions of the upgrader.
 */
function abortOnFailure(upgrader: Upgrader): Upgrader {
  const orAbort = <T>(connection: MultiaddrConnection, upgrade: Promise<T>): Promise<T> =>
    upgrade.catch((error: unknown) => {
      connection.abort(toError(error))
      throw error
    })
  return {
    upgradeInbound: (connection, options) => orAbort(connection, upgrader.upgradeInbound(connection, options)),
    upgradeOutbound: (connection, options) => orAbort(connection, upgrader.upgradeOutbound(connection, options))
  } as Upgrader
}

/**
 * Fault: a listener passes no options to its server, which then accepts messages of 100 MiB in thousands of fragments.
 * Repair: the server's options get our limits.
 */
function limitAccepted(listener: Listener): Listener {
  const { wsServer } = internalsOf<{ wsServer: WebSocketServer }>(LIBRARY, listener, ['wsServer'])
  // ws would silently ignore options that it does not know.
  Object.assign(internalsOf<Record<string, unknown>>('ws', wsServer.options, Object.keys(LIMITS)), LIMITS)
  return listener
}

const PROXY_HEADERS = ['x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip', 'forwarded', 'via']
const forwarded = new WeakSet<Socket>()

/** True for an accepted socket whose request has passed a reverse proxy. */
export const isForwarded = (socket: Socket): boolean => forwarded.has(socket)

/**
 * Fault: a listener drops the request's headers, which show that the socket is a reverse proxy's.
 * Repair: such sockets are noted.
 * Test: origin.test.ts.
 */
function noteForwarded(listener: Listener): Listener {
  const { wsServer } = internalsOf<{ wsServer: WebSocketServer }>(LIBRARY, listener, ['wsServer'])
  wsServer.on('headers', (_, { headers, socket }) => {
    if (PROXY_HEADERS.some((name) => name in headers)) forwarded.add(socket)
  })
  return listener
}
