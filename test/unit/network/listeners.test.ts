/** The faults of libp2p's listeners and connections. half-open.test.ts and names.test.ts show that they are repaired. */
import { once } from 'node:events'
import { createConnection, type Server, Socket } from 'node:net'
import { type Listener, stop } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { webSockets } from '@libp2p/websockets'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { describe, expect, it, onTestFinished } from 'vitest'
import { socketOf } from '../../../src/network/patches/socket.ts'

const TCP = '/ip4/127.0.0.1/tcp/0'

async function startStock(listen: string[]) {
  const node = await createLibp2p({
    addresses: { listen },
    transports: [tcp(), webSockets()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionManager: { maxIncomingPendingConnections: 1, inboundUpgradeTimeout: 60_000 },
    connectionMonitor: { enabled: false }
  })
  onTestFinished(() => stop(node))
  const { components } = node as unknown as { components: { transportManager: { getListeners(): Listener[] } } }
  const [listener] = components.transportManager.getListeners() as [Listener & { server: Server }]
  return { node, listener, port: Number(node.getMultiaddrs()[0]?.toString().split('/')[4]) }
}

/** Opens a socket that sends nothing, and returns the server's end of it. */
async function connectSilently(server: Server, port: number): Promise<[accepted: Socket, silent: Socket]> {
  const silent = createConnection(port, '127.0.0.1').on('error', () => {})
  onTestFinished(() => void silent.destroy())
  const [accepted] = await once(server, 'connection')
  onTestFinished(() => void accepted.destroy())
  return [accepted, silent]
}

describe('unpatched, libp2p', () => {
  it('gives a silent socket a slot for handshakes, and refuses an honest peer for it', async () => {
    const { node, listener, port } = await startStock([TCP])
    await connectSilently(listener.server, port)
    const honest = await startStock([])
    await expect(honest.node.dial(node.getMultiaddrs())).rejects.toThrow()
  })

  it('lets a failed accept of a WebSocket listener end the process', async () => {
    const { listener } = await startStock([`${TCP}/ws`])
    expect(() => listener.server.emit('error', new Error('accept ENOMEM'))).toThrow('ENOMEM')
  })

  it('tells neither the local address of a connection nor the IP address behind a name', async () => {
    const { port } = await startStock([TCP])
    const { node } = await startStock([])
    const connection = await node.dial(multiaddr(`/dns4/localhost/tcp/${port}`))
    expect(connection.remoteAddr.toString()).not.toContain('127.0.0.1')
    expect(Object.keys(connection).filter((name) => /local|socket/i.test(name))).toEqual([])
    expect(socketOf(connection)).toBeInstanceOf(Socket)
  })
})
