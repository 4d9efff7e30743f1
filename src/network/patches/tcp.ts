/** The transport @libp2p/tcp, with this node's resolver of names and the proxy. */

import type { Socket } from 'node:net'
import type { Transport } from '@libp2p/interface'
import { type TCPComponents, type TCPOptions, tcp } from '@libp2p/tcp'
import type { Multiaddr } from '@multiformats/multiaddr'
import { connectOrTunnel } from '../../base/net/proxy-tunnel.ts'
import { internalsOf } from '../../base/util/internals.ts'
import { lookup, TCP_DIAL_OPTIONS } from '../addresses/dns-lookup.ts'
import { ProxyFailure } from '../wire/deadline.ts'

interface Dialer {
  _connect(address: Multiaddr, options: { signal: AbortSignal; onProgress?: (event: Event) => void }): Promise<Socket>
}

/**
 * Fault: the transport opens its sockets itself, and knows no proxy.
 * Repair: its attempt becomes the direct one of `connectOrTunnel`.
 * Test: test/long/network/office-proxy.test.ts.
 */
export function repairedTcp(
  mayUseProxy: (address: Multiaddr) => boolean,
  options: TCPOptions = {}
): (components: TCPComponents) => Transport {
  const create = tcp({ dialOpts: TCP_DIAL_OPTIONS, ...options })
  return (components) => {
    const transport = create(components)
    const dialer = internalsOf<Dialer>('@libp2p/tcp', transport, ['_connect'])
    const connect = dialer._connect.bind(dialer)
    dialer._connect = (address, steps) => {
      if (!mayUseProxy(address)) return connect(address, steps)
      const [host = '', port] = address.getComponents().map(({ value }) => value)
      const directly = (signal: AbortSignal) => connect(address, { ...steps, signal })
      const onProxyFailure = (error: unknown) => steps.onProgress?.(new ProxyFailure(error))
      return connectOrTunnel({ host, port: Number(port), lookup }, directly, steps.signal, onProxyFailure)
    }
    return transport
  }
}
