import dgram from 'node:dgram'
import { EventEmitter } from 'node:events'
import { type Startable, stop } from '@libp2p/interface'
import { defaultLogger } from '@libp2p/logger'
import { type MulticastDNSComponents, mdns } from '@libp2p/mdns'
import { tcp } from '@libp2p/tcp'
import { webSockets } from '@libp2p/websockets'
import { createLibp2p } from 'libp2p'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import type { Context } from '../../../src/network/context.ts'
import { createLocalDiscovery } from '../../../src/network/optional-services.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { withoutDescriptors } from '../../helpers/no-descriptors.ts'
import { NETWORK_ID, startNode } from '../../unit/network/helpers.ts'

const NO_INTERFACES = 'uv_interface_addresses'

describe('the addresses of a listener, while no descriptor is free', NEEDS_LINUX, () => {
  it.each([
    ['tcp', '/ip4/0.0.0.0/tcp/0', tcp()],
    ['ws', '/ip4/0.0.0.0/tcp/0/ws', webSockets()]
  ])('unpatched, libp2p throws (%s)', async (_, address, transport) => {
    const node = await createLibp2p({ addresses: { listen: [address] }, transports: [transport] })
    onTestFinished(() => stop(node))
    expect(() => withoutDescriptors(() => node.getMultiaddrs())).toThrow(NO_INTERFACES)
  })

  it('a node tells those that it had', async () => {
    const { network } = await startNode(createKeyPair(), { listen: { host: '0.0.0.0', tcpPort: 0 } })
    const before = network.addresses()
    expect(before.length).toBeGreaterThanOrEqual(2)
    // The node's own copy of the addresses has expired by then.
    const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000)
    onTestFinished(() => now.mockRestore())
    expect(withoutDescriptors(() => network.addresses())).toEqual(before)
  })
})

describe('the timer of mDNS, while no descriptor is free', NEEDS_LINUX, () => {
  /** Starts the discovery on a socket that sends nothing. Returns a function that lets its timers run. */
  async function startDiscovery(create: (components: MulticastDNSComponents) => unknown): Promise<() => void> {
    const ignored = ['addMembership', 'dropMembership', 'setMulticastTTL', 'setMulticastLoopback', 'send']
    const socket = Object.assign(new EventEmitter(), Object.fromEntries(ignored.map((name) => [name, () => {}])))
    Object.assign(socket, { bind: () => {}, close: (done: () => void) => done() })
    const createSocket = vi.spyOn(dgram, 'createSocket').mockReturnValue(socket as never)
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    const discovery = create({ logger: defaultLogger() } as MulticastDNSComponents) as Startable
    onTestFinished(async () => {
      await discovery.stop()
      vi.useRealTimers()
      createSocket.mockRestore()
    })
    await discovery.start()
    socket.emit('listening')
    return () => void withoutDescriptors(() => vi.advanceTimersByTime(5000))
  }

  it('unpatched, throws', async () => {
    expect(await startDiscovery(mdns())).toThrow(NO_INTERFACES)
  })

  it('goes on', async () => {
    const context = { options: { networkId: NETWORK_ID } } as Context
    expect(await startDiscovery(createLocalDiscovery(context))).not.toThrow()
  })
})
