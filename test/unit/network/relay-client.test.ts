import { circuitRelayServer, circuitRelayTransport, RELAY_V2_STOP_CODEC } from '@libp2p/circuit-relay-v2'
import { identify } from '@libp2p/identify'
import { start, stop } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'
import { describe, expect, it, onTestFinished } from 'vitest'
import { DEFAULT_LIMITS } from '../../../src/network/limits.ts'
import { createRelayClient, type ReservationStore } from '../../../src/network/patches/relay.ts'
import { Deadline } from '../../../src/network/wire/deadline.ts'
import { FrameReader } from '../../../src/network/wire/frames.ts'

const createStockClient: typeof createRelayClient = (components) => {
  const transport = circuitRelayTransport({ reservationCompletionTimeout: 50_000 })(components)
  return { transport, store: (transport as unknown as { reservationStore: ReservationStore }).reservationStore }
}

/** A node with a relay client, connected to a plain libp2p relay on loopback. */
async function connectToRelay(createClient = createRelayClient) {
  const common = { connectionEncrypters: [noise()], streamMuxers: [yamux()], connectionMonitor: { enabled: false } }
  const addresses = { listen: ['/ip4/127.0.0.1/tcp/0'] }
  const relay = await createLibp2p({
    ...common,
    addresses,
    transports: [tcp()],
    services: { relay: circuitRelayServer() }
  })
  let store!: ReservationStore
  const client = await createLibp2p({
    ...common,
    addresses,
    services: { identify: identify() },
    transports: [
      tcp(),
      (components) => {
        const limits = { ...DEFAULT_LIMITS, dialTimeoutMs: 50_000 }
        const made = createClient(components, limits)
        store = made.store
        return made.transport
      }
    ]
  })
  onTestFinished(() => stop(client, relay))
  await client.dial(relay.getMultiaddrs())
  const bringConnection = async (): Promise<Uint8Array | null> => {
    const stream = await relay.dialProtocol(client.getMultiaddrs(), RELAY_V2_STOP_CODEC)
    // A CONNECT that names no peer. The library answers it with a status.
    stream.send(Uint8Array.of(2, 8, 0))
    return await new FrameReader(stream).readBytes(1024, new Deadline(Number.POSITIVE_INFINITY))
  }
  return { relay, store, bringConnection }
}

it('asks a relay again that has failed before', { timeout: 60_000 }, async () => {
  const { relay, store } = await connectToRelay()
  await stop(relay.services.relay)
  await expect(store.addRelay(relay.peerId, 'configured')).rejects.toMatchObject({ name: 'UnsupportedProtocolError' })
  await start(relay.services.relay)
  await store.addRelay(relay.peerId, 'configured')
  expect(store.hasReservation(relay.peerId)).toBe(true)
})

it('answers a relay that brings a connection only if it has a reservation there', { timeout: 60_000 }, async () => {
  const { relay, store, bringConnection } = await connectToRelay()
  await expect(bringConnection()).rejects.toThrow()
  await store.addRelay(relay.peerId, 'configured')
  expect(await bringConnection()).toBeInstanceOf(Uint8Array)
})

describe('unpatched, the relay client', { timeout: 60_000 }, () => {
  it('shuns a relay that has failed once', async () => {
    const { relay, store } = await connectToRelay(createStockClient)
    await stop(relay.services.relay)
    await expect(store.addRelay(relay.peerId, 'configured')).rejects.toThrow()
    await start(relay.services.relay)
    await expect(store.addRelay(relay.peerId, 'configured')).rejects.toThrow('previously invalid')
  })

  it('answers a relay at which it has no reservation', async () => {
    const { bringConnection } = await connectToRelay(createStockClient)
    expect(await bringConnection()).toBeInstanceOf(Uint8Array)
  })
})
