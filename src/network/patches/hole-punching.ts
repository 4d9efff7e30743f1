/**
 * Wraps libp2p's hole punching (DCUtR), in which two peers that met through a relay exchange their addresses and dial
 * each other simultaneously, to get a direct connection through their NATs.
 */

import { type DCUtRServiceComponents, dcutr } from '@libp2p/dcutr'
import type { Connection, Startable, Stream, StreamHandler } from '@libp2p/interface'
import type { Registrar } from '@libp2p/interface-internal'
import { isRelayed } from '../addresses/addresses.ts'
import { type HelloGate, interceptStreams, withOverrides } from '../wire/registrar.ts'

/**
 * Fault: DCUtR closes the relayed connection immediately, and the messages in flight on it are lost.
 * Repair: DCUtR cannot close it. gossip/monitor.ts does so when the connection has drained.
 * Test: hole-punching.test.ts.
 */
function keptOpen(connection: Connection): Connection {
  return withOverrides(connection, { close: async () => {} })
}

/**
 * Fault: DCUtR dials the addresses that a peer names also if that peer is connected directly, and needs no hole.
 * Repair: it answers only on relayed connections.
 * Test: address-rules.test.ts.
 */
function intercept(handler: StreamHandler, stream: Stream, connection: Connection): void | Promise<void> {
  if (!isRelayed(connection.remoteAddr.toString())) throw new Error('the peer is connected directly')
  return handler(stream, keptOpen(connection))
}

/** The service for libp2p. It works only with peers that have passed hello. */
export function createHolePunching(gate: HelloGate): (components: DCUtRServiceComponents) => Startable {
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
