/** Opens the connection below a WebSocket or an HTTP request: directly or through a proxy, and with TLS if the URL asks. */
import { once } from 'node:events'
import type { ClientRequestArgs } from 'node:http'
import { connect, isIP, type Socket, type TcpNetConnectOpts } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { messageOf } from '../util/thrown.ts'
import { connectOrTunnel, layerOver } from './proxy-tunnel.ts'

/** Node.js tries a name's addresses in turn, each for 250 ms by default. That is less than the slowest link's round trip. */
export const ADDRESS_ATTEMPT_MS = 2500

interface Steps {
  /** Is called when the name is resolved, and when TCP has connected. */
  onStep?: () => void
  onProxyFailure?: (error: unknown) => void
  mayUseProxy?: boolean
}

/**
 * Returns the option `createConnection` for a WebSocket of the ws library, or for an HTTP agent. It falls back to the
 * proxy in `HTTPS_PROXY`.
 *
 * @param signal ends an attempt that is still open
 */
export function openSocket(
  url: string,
  signal: AbortSignal,
  { onStep, onProxyFailure, mayUseProxy = true }: Steps = {}
) {
  const open = async (options: TcpNetConnectOpts): Promise<Socket> => {
    const { host = 'localhost' } = options
    const directly = (ending: AbortSignal) => connectDirectly(options, ending, onStep)
    const target = { ...options, host, port: Number(options.port) }
    const socket = await (mayUseProxy ? connectOrTunnel(target, directly, signal, onProxyFailure) : directly(signal))
    onStep?.()
    if (!/^(wss|https):/i.test(url)) return socket
    return layerOver(socket, connectTls({ servername: isIP(host) ? '' : host, ...options, socket }))
  }
  // The net module would take the path of the URL for that of a unix socket.
  const create = ({ path: _, ...options }: ClientRequestArgs, done: (error: Error | null, socket?: Socket) => void) =>
    void open(options as TcpNetConnectOpts).then((socket) => done(null, asUnused(socket)), done)
  // The http module documents the callback, but the types of ws omit it.
  return create as unknown as typeof connect
}

/**
 * Node.js 26 drops a request if its socket has unread bytes, because they could be an earlier response. It exempts only
 * a socket that is still connecting. Ours is connected but unused, and its unread bytes are those of the TLS handshake.
 * No option turns the check off, so it is hidden until the request has the socket. A reused socket is checked again.
 */
function asUnused(socket: Socket): Socket {
  const handle = Reflect.get(socket, '_handle') as { hasPendingRead?: () => boolean } | null
  if (handle === null) return socket
  handle.hasPendingRead = () => false
  setImmediate(() => delete handle.hasPendingRead)
  return socket
}

async function connectDirectly(options: TcpNetConnectOpts, signal: AbortSignal, onLookup = () => {}): Promise<Socket> {
  signal.throwIfAborted()
  const socket = connect({ ...options, autoSelectFamily: true, autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_MS })
  // The caller's own listener comes a moment after the connection.
  socket.once('lookup', onLookup).on('error', () => {})
  try {
    await once(socket, 'connect', { signal })
    return socket
  } catch (error) {
    socket.destroy()
    signal.throwIfAborted()
    // Node.js leaves this message empty.
    if (error instanceof AggregateError) error.message = error.errors.map(messageOf).join(', ')
    throw error
  }
}
