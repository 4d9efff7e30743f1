import type { Connection } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { describe, expect, it } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { remoteOf } from '../../../src/network/patches/socket.ts'
import { createKeyPairs, startNode, until, waitReady } from './helpers.ts'

/** A connection that was dialled there, as libp2p makes it. */
function connectionTo(address: string, maConn: object): Connection {
  return { remoteAddr: multiaddr(address), maConn } as unknown as Connection
}

describe('peers that are dialled by name', () => {
  it.each(['ws', 'tcp'] as const)('say that they can be dialled, over %s', async (kind) => {
    const [one, two] = createKeyPairs(2) as [KeyPair, KeyPair]
    const keys = [one.publicKey, two.publicKey]
    const listen = { wsPort: kind === 'ws' ? 0 : null, tcpPort: kind === 'tcp' ? 0 : null }
    const common = { validators: () => keys, limits: { reachabilityDelayMs: 0 }, listen }
    const named = await startNode(two, common)
    const address = named.network
      .addresses()[0]
      ?.replace('/ip4/127.0.0.1/', '/dns4/localhost/')
      .replace(/\/p2p\/.*/, '')
    const dialler = await startNode(one, { ...common, peers: [address as string] })
    await waitReady(named.network, keys)
    expect(dialler.network.peer(two.publicKey).address).toContain('/dns4/localhost/')
    await until('it is known', () => named.network.reachability().state !== 'unknown')
    expect(named.network.reachability().state).toBe('public')
  })

  it('are at the IP address of the socket, also once it is closed', () => {
    const socket: { remoteAddress?: string } = { remoteAddress: '::ffff:192.0.2.7' }
    const connection = connectionTo('/dns4/node_2/tcp/22860/ws', { websocket: { _socket: socket } })
    expect(remoteOf(connection)).toBe('/ip4/192.0.2.7/tcp/22860/ws')
    delete socket.remoteAddress
    expect(remoteOf(connection)).toBe('/ip4/192.0.2.7/tcp/22860/ws')
    expect(remoteOf(connectionTo('/dns/node/tcp/1', { socket: { remoteAddress: '2001:db8::7' } }))).toBe(
      '/ip6/2001:db8::7/tcp/1'
    )
  })
})
