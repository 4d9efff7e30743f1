import '../../helpers/stock-globals.js'
import { circuitRelayServer, RELAY_V2_STOP_CODEC } from '@libp2p/circuit-relay-v2'
import { identify } from '@libp2p/identify'
import { start, stop } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'
import { expect, it, onTestFinished } from 'vitest'
import { DEFAULT_LIMITS } from '../../../src/network/limits.js'
import { createRelayClient, type ReservationStore } from '../../../src/network/patches/relay.js'
import { Deadline } from '../../../src/network/wire/deadline.js'
import { FrameReader } from '../../../src/network/wire/frames.js'

/** A node with our relay client, connected to a plain libp2p relay on loopback. */
async function connectToRelay() {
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
        const made = createRelayClient(components, { admit: async () => 'aa'.repeat(32) }, limits)
        store = made.store
        return made.transport
      }
    ]
  })
  onTestFinished(() => stop(client, relay))
  await client.dial(relay.getMultiaddrs())
  return { relay, client, store }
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
  const { relay, client, store } = await connectToRelay()
  const bringConnection = async (): Promise<Uint8Array | null> => {
    const stream = await relay.dialProtocol(client.getMultiaddrs(), RELAY_V2_STOP_CODEC)
    // A CONNECT that names no peer. The library answers it with a status.
    stream.send(Uint8Array.of(2, 8, 0))
    return await new FrameReader(stream).readBytes(1024, new Deadline(Number.POSITIVE_INFINITY))
  }
  await expect(bringConnection()).rejects.toThrow()
  await store.addRelay(relay.peerId, 'configured')
  expect(await bringConnection()).toBeInstanceOf(Uint8Array)
})
