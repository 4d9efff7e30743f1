/**
 * Patches libp2p's TCP and WebSocket listeners, so that each inbound socket passes our own admission control
 * (../fairness/inbound-sockets.ts) before libp2p spends a handshake on it.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server, Socket } from 'node:net'
import type { Libp2p, Listener } from '@libp2p/interface'
import { internalsOf } from '../../base/util/internals.ts'
import type { NetworkLimits } from '../limits.ts'

/** The members of the @libp2p/tcp and @libp2p/websockets listeners that this repair uses. */
interface TcpListener {
  server: Server
}

interface WebSocketListener extends TcpListener {
  http: Server
  wsServer: object
}

interface Components {
  transportManager: { getListeners(): Listener[] }
}

/** Decides when an inbound socket reaches libp2p. */
export interface SocketGate {
  accept(socket: Socket, isWebSocket: boolean): void
  /** The dialler has sent its first bytes. `begin` hands the socket to libp2p. */
  queueHandshake(socket: Socket, isWebSocket: boolean, begin: () => void): void
}

/**
 * Fault: silent sockets use up libp2p's handshake slots.
 * A failed accept ends the process, because the server of a WebSocket listener has no error listener.
 * Repair: every socket passes `gate`, which also times it out, and the server gets a listener.
 * Test: listeners.test.ts, half-open.test.ts, hostile.test.ts.
 */
export function hardenListeners(node: Libp2p, limits: NetworkLimits, gate: SocketGate): void {
  const { components } = internalsOf<{ components: Components }>('libp2p', node, ['components'])
  for (const listener of components.transportManager.getListeners()) {
    const webSockets = webSocketListenerOf(listener)
    const { server } = webSockets ?? internalsOf<TcpListener>('@libp2p/tcp', listener, ['server'])
    if (webSockets === null) deferUntilData(server, gate)
    else deferUpgrades(webSockets.http, gate)
    server.on('connection', (socket: Socket) => {
      socket.on('error', () => socket.destroy())
      gate.accept(socket, webSockets !== null)
    })
    server.maxConnections = limits.maxConnections + 2 * (limits.maxPendingConnections + limits.maxSilentSockets)
    if (webSockets !== null) hardenWebSockets(webSockets)
  }
}

/** Returns null for a TCP listener. */
function webSocketListenerOf(listener: Listener): WebSocketListener | null {
  const isWebSocket = 'wsServer' in listener || listener.getAddrs().some((address) => /\/ws$/.test(address.toString()))
  if (!isWebSocket) return null
  return internalsOf<WebSocketListener>('@libp2p/websockets', listener, ['server', 'http', 'wsServer'])
}

/**
 * Fault: a WebSocket listener answers any number of plain HTTP requests on one socket.
 * Repair: the first answer closes the socket.
 * Test: before-admission.test.ts.
 */
function hardenWebSockets({ server, http }: WebSocketListener): void {
  // The server must survive a failed accept, for example when memory or descriptors run out.
  server.on('error', () => {})
  http.prependListener('request', (_: IncomingMessage, response: ServerResponse) => {
    response.setHeader('Connection', 'close')
  })
  // Node.js hands a socket's bytes straight to its HTTP parser, past the gate's count, unless a listener is added later.
  const ignore = (): void => {}
  http.on('connection', (socket: Socket) => socket.on('data', ignore).off('data', ignore))
}

/** Hides a socket from libp2p until the dialer sends its first bytes. A silent socket then costs a tenth as much. */
function deferUntilData(server: Server, gate: SocketGate): void {
  const handlers = server.listeners('connection') as ((socket: Socket) => void)[]
  server.removeAllListeners('connection')
  server.on('connection', (socket: Socket) => {
    let isHeard = false
    // This listener stays until libp2p reads. Without it the first bytes would flow to other listeners and be lost.
    const onReadable = (): void => {
      if (isHeard) return
      isHeard = true
      if (socket.readableLength === 0) {
        // The socket ended without data.
        socket.destroy()
        return
      }
      gate.queueHandshake(socket, false, () => {
        socket.off('readable', onReadable)
        if (!server.listening) socket.destroy()
        else for (const take of handlers) take.call(server, socket)
      })
    }
    socket.on('readable', onReadable)
  })
}

type OnUpgrade = (request: { socket: Socket }, socket: Socket, head: Buffer) => void

/** The same for sockets that have asked for a WebSocket. */
function deferUpgrades(http: Server, gate: SocketGate): void {
  const handlers = http.listeners('upgrade') as OnUpgrade[]
  http.removeAllListeners('upgrade')
  http.on('upgrade', (...request: Parameters<OnUpgrade>) => {
    gate.queueHandshake(request[1], true, () => {
      for (const take of handlers) take.apply(http, request)
    })
  })
}
