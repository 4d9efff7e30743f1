/**
 * Workarounds for two libraries that crash the process when it runs out of file descriptors, because they do not expect
 * `os.networkInterfaces()` to throw.
 */

import type { PeerDiscovery, Startable, Transport } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { internalsOf } from '../../base/util/internals.ts'

/**
 * Fault: a listener on a wildcard address lists the interfaces whenever libp2p asks for its addresses, also in timers.
 * Repair: if that fails, the listener's previous addresses hold.
 * Test: interfaces.test.ts.
 */
export function keepingAddresses<Components>(
  create: (components: Components) => Transport
): (components: Components) => Transport {
  return (components) => {
    const transport = create(components)
    const createListener = transport.createListener.bind(transport)
    transport.createListener = (options) => {
      const listener = createListener(options)
      const getAddrs = listener.getAddrs.bind(listener)
      let addresses: Multiaddr[] = []
      listener.getAddrs = () => {
        try {
          addresses = getAddrs()
        } catch {
          // The next call tries again.
        }
        return addresses
      }
      return listener
    }
    return transport
  }
}

/**
 * Fault: multicast-dns lists the interfaces in a timer, where an error ends the process.
 * Upstream: https://github.com/mafintosh/multicast-dns/pull/70
 * Repair: a failed update is skipped.
 * Test: interfaces.test.ts.
 */
export function skipFailedUpdates(discovery: PeerDiscovery): void {
  const service = internalsOf<Startable>('@libp2p/mdns', discovery, ['start'])
  const start = service.start.bind(service)
  service.start = async () => {
    // The timer is set only when the socket is bound, which takes at least a tick.
    const started = start()
    const { mdns } = internalsOf<{ mdns: object }>('@libp2p/mdns', discovery, ['mdns'])
    const responder = internalsOf<{ update(): void }>('multicast-dns', mdns, ['update'])
    const { update } = responder
    responder.update = () => {
      try {
        update()
      } catch {
        // The next update follows within seconds.
      }
    }
    await started
  }
}
