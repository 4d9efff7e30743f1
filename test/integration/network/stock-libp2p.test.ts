/** Faults of libp2p between two of its own nodes on the loopback. before-admission.test.ts and others show that they are repaired. */
import { once } from 'node:events'
import { createConnection, type Socket } from 'node:net'
import { circuitRelayServer, circuitRelayTransport } from '@libp2p/circuit-relay-v2'
import { multicodec as DCUTR, type DCUtRServiceComponents, dcutr } from '@libp2p/dcutr'
import { identify } from '@libp2p/identify'
import { KEEP_ALIVE, type Libp2p, stop } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { webSockets } from '@libp2p/websockets'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p, type Libp2pOptions } from 'libp2p'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { ReservationStore } from '../../../src/network/patches/relay.ts'
import { socketOf } from '../../../src/network/patches/socket.ts'

const TCP = '/ip4/127.0.0.1/tcp/0'
const POLL = { timeout: 50_000 }

async function startStock(options: Libp2pOptions = {}): Promise<Libp2p> {
  const node = await createLibp2p({
    addresses: { listen: [TCP] },
    transports: [tcp(), webSockets()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionManager: { inboundUpgradeTimeout: 60_000 },
    connectionMonitor: { enabled: false },
    ...options
  })
  onTestFinished(() => stop(node))
  return node
}

/** Sends `text` on a plain socket. The returned function counts a word in all that has come back. */
function send(node: Libp2p, text: string): (word: string) => number {
  const socket = createConnection(Number(node.getMultiaddrs()[0]?.toString().split('/')[4]), '127.0.0.1')
  onTestFinished(() => void socket.destroy())
  let received = ''
  socket.on('error', () => {}).on('data', (data) => (received += data.toString('latin1')))
  socket.write(text, 'latin1')
  return (word) => received.split(word).length - 1
}

/** A line of multistream-select. */
const line = (text: string): string => `${String.fromCharCode(text.length + 1)}${text}\n`

describe('unpatched, libp2p', () => {
  it('answers any number of lines in one negotiation', async () => {
    const count = send(await startStock(), line('/multistream/1.0.0') + line('/unknown').repeat(200))
    await expect.poll(() => count('na\n'), POLL).toBe(200)
  })

  it('offers every protocol to a peer that has not been admitted', async () => {
    const [node, stranger] = [await startStock(), await startStock()]
    await node.handle('/network-id/1', () => {})
    expect((await stranger.dialProtocol(node.getMultiaddrs(), '/network-id/1')).protocol).toBe('/network-id/1')
  })

  it('answers any number of plain HTTP requests on a socket of a WebSocket listener', async () => {
    const node = await startStock({ addresses: { listen: [`${TCP}/ws`] } })
    const count = send(node, 'GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(20))
    await expect.poll(() => count('HTTP/1.1 400'), POLL).toBe(20)
  })

  it('counts a connection as closed while its socket waits for a peer that does not read', async () => {
    const [node, peer] = [await startStock(), await startStock()]
    const connection = await node.dial(peer.getMultiaddrs())
    await expect.poll(() => peer.getConnections().length, POLL).toBe(1)
    const socket = socketOf(connection) as Socket
    const other = socketOf(peer.getConnections()[0]!) as Socket
    onTestFinished(() => void [socket, other].map((each) => each.destroy()))
    other.pause()
    socket.write(Buffer.alloc(64 * 1024 * 1024))
    const closed = once(node, 'connection:close')
    other.end()
    await closed
    expect([node.getConnections(), socket.destroyed]).toEqual([[], false])
  })

  it('tags a relay to be redialled', async () => {
    const relay = await startStock({ services: { relay: circuitRelayServer() } })
    let store!: ReservationStore
    const withStore = (components: Parameters<ReturnType<typeof circuitRelayTransport>>[0]) => {
      const transport = circuitRelayTransport({ reservationCompletionTimeout: 50_000 })(components)
      store = (transport as unknown as { reservationStore: ReservationStore }).reservationStore
      return transport
    }
    const node = await startStock({ transports: [tcp(), withStore], services: { identify: identify() } })
    await node.dial(relay.getMultiaddrs())
    await store.addRelay(relay.peerId, 'configured')
    const { tags } = await node.peerStore.get(relay.peerId)
    expect([...tags.keys()].filter((tag) => tag.startsWith(KEEP_ALIVE))).not.toEqual([])
  })

  it('lets DCUtR dial an address that a directly connected peer names', async () => {
    const node = await startStock({ services: { identify: identify(), dcutr: dcutr() } })
    // The dial ends here, so no socket is opened and no name is looked up.
    const { connectionManager } = (node as unknown as { components: DCUtRServiceComponents }).components
    const dial = vi.spyOn(connectionManager, 'openConnection').mockRejectedValue(new Error('not dialled'))
    const peer = await startStock()
    const stream = await peer.dialProtocol(node.getMultiaddrs(), DCUTR)
    const named = multiaddr('/dns4/peer.example/tcp/1').bytes
    const connect = [0x08, 100, 0x12, named.length, ...named]
    const sync = [0x08, 0xac, 0x02]
    stream.send(Uint8Array.of(connect.length, ...connect, sync.length, ...sync))
    await expect.poll(() => String(dial.mock.calls[0]?.[0]), POLL).toBe('/dns4/peer.example/tcp/1')
  })
})
