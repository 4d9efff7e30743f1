import type { MultiaddrConnection, Transport, Upgrader } from '@libp2p/interface'
import { type WebSocketsComponents, webSockets } from '@libp2p/websockets'

/**
 * Fault: @libp2p/websockets leaks an open WebSocket whenever the handshake on it fails.
 * Repair: the socket is aborted. globals.ts closes the sockets that never open.
 * Test: websocket-dial.test.ts.
 */
export function repairedWebSockets(): (components: WebSocketsComponents) => Transport {
  const create = webSockets()
  return (components) => {
    const transport = create(components)
    const dial = transport.dial.bind(transport)
    transport.dial = (address, options) => dial(address, { ...options, upgrader: abortOnFailure(options.upgrader) })
    return transport
  }
}

/** A dial uses only `upgradeOutbound` of the upgrader. */
function abortOnFailure(upgrader: Upgrader): Upgrader {
  const upgradeOutbound = async (
    connection: MultiaddrConnection,
    options: Parameters<Upgrader['upgradeOutbound']>[1]
  ) => {
    try {
      return await upgrader.upgradeOutbound(connection, options)
    } catch (error) {
      connection.abort(error as Error)
      throw error
    }
  }
  return { upgradeOutbound } as Upgrader
}
