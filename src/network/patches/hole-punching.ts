/**
 * Wraps libp2p's hole punching (DCUtR), in which two peers that met through a relay exchange their addresses and dial
 * each other simultaneously, to get a direct connection through their NATs.
 */

import { type DCUtRServiceComponents, dcutr } from '@libp2p/dcutr'
import type { Connection, Startable } from '@libp2p/interface'
import type { Registrar } from '@libp2p/interface-internal'
import { resumeReading } from '../wire/frames.js'
import { afterHello, type HelloGate, interceptStreams, withOverrides } from '../wire/registrar.js'

/**
 * Fault: DCUtR closes the relayed connection immediately, and the messages in flight on it are lost.
 * Repair: DCUtR cannot close it. gossip/monitor.ts does so when the connection has drained.
 * Test: hole-punching.test.ts.
 */
function keptOpen(connection: Connection): Connection {
  return withOverrides(connection, { close: async () => {} })
}

/** The service for libp2p. It works only with peers that have passed hello. */
export function createHolePunching(gate: HelloGate): (components: DCUtRServiceComponents) => Startable {
  const intercept = afterHello(gate, (handler, stream, connection) => {
    resumeReading(stream)
    return handler(stream, keptOpen(connection))
  })
  return (components) => {
    const register: Registrar['register'] = (protocol, topology) =>
      components.registrar.register(protocol, {
        ...topology,
        onConnect: async (peerId, connection) => {
          if ((await gate.admit(connection)) !== null) await topology.onConnect?.(peerId, keptOpen(connection))
        }
      })
    return dcutr()(interceptStreams(components, intercept, { register })) as unknown as Startable
  }
}
