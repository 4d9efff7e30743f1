/**
 * Reaches into a libp2p connection for its TCP socket. The limits for each IP address, the throttling of strangers and
 * the detection of NAT need the socket or its real addresses.
 */

import type { Socket } from 'node:net'
import type { Connection, Libp2p } from '@libp2p/interface'
import { plainIp } from '../../base/net/ip.ts'
import { isTunnel } from '../../base/net/proxy-tunnel.ts'
import { internalsOf } from '../../base/util/internals.ts'
import { needsRelay } from '../addresses/addresses.ts'

/**
 * Fault: libp2p hides a connection's socket, and with it the local address and the IP address behind a dialled name.
 * Repair: this function reads the socket. Relayed and WebRTC connections have none.
 * Test: listeners.test.ts, names.test.ts.
 */
export function socketOf(connection: Connection): Socket | null {
  const { maConn } = internalsOf<{ maConn: { socket?: Socket; websocket?: { _socket?: Socket } } }>(
    'libp2p',
    connection,
    ['maConn']
  )
  return maConn.socket ?? maConn.websocket?._socket ?? null
}

/** The time in which a closed connection's last bytes may still leave. */
const LINGER_MS = 2000

/**
 * Fault: a connection counts as closed before its socket is. A peer that does not read keeps a TCP socket open for
 * ever, and a WebSocket for 30 s, outside of every limit on connections.
 * Repair: the socket is destroyed soon after its connection has closed.
 * Test: before-admission.test.ts.
 */
export function closeLingeringSockets(node: Libp2p): void {
  node.addEventListener('connection:close', ({ detail: connection }) => {
    const socket = socketOf(connection)
    if (socket === null || socket.destroyed) return
    const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref()
    socket.once('close', () => clearTimeout(timer))
  })
}

/** A closed socket no longer knows its remote address, so the address is cached. */
const found = new WeakMap<Connection, string>()

/**
 * The multiaddr of the other end, with a dialled DNS name replaced by the IP address.
 * Use it to tell where a peer comes from. A redial should use the name, which may resolve differently by then.
 */
export function remoteOf(connection: Connection): string {
  const dialled = connection.remoteAddr.toString()
  if (!dialled.startsWith('/dns') || needsRelay(dialled) || isThroughProxy(connection)) return dialled
  const known = found.get(connection)
  if (known !== undefined) return known
  const address = socketOf(connection)?.remoteAddress
  if (address === undefined) return dialled
  const ip = plainIp(address)
  const remote = dialled.replace(/^\/dns[46]?\/[^/]+/, `/ip${ip.includes(':') ? 6 : 4}/${ip}`)
  found.set(connection, remote)
  return remote
}

/** True if this node has dialled the connection through the proxy in `HTTPS_PROXY`. */
export function isThroughProxy(connection: Connection): boolean {
  const socket = socketOf(connection)
  return socket !== null && isTunnel(socket)
}

export function localPortOf(connection: Connection): number | null {
  return socketOf(connection)?.localPort ?? null
}

export function localAddressOf(connection: Connection): string | null {
  const address = socketOf(connection)?.localAddress
  return address === undefined ? null : plainIp(address)
}
