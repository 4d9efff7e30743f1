/** The faults of libp2p's relay server. relays.test.ts and relay-backpressure.test.ts show that they are repaired. */
import { setImmediate as turn } from 'node:timers/promises'
import { circuitRelayServer } from '@libp2p/circuit-relay-v2'
import { type PeerId, type StreamHandler, start, stop } from '@libp2p/interface'
import { defaultLogger } from '@libp2p/logger'
import { multiaddr } from '@multiformats/multiaddr'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { toPeerId } from '../../../src/network/addresses/peer-id.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'
import { varint } from '../../helpers/varint.ts'
import { until } from './helpers.ts'

const MIB = 1024 * 1024
/** A stop message with the status OK. */
const ACCEPTED = Uint8Array.of(4, 8, 1, 32, 100)

const createPeer = (): PeerId => toPeerId(createKeyPair().publicKey)

function connectRequest(target: PeerId): Buffer {
  const id = target.toMultihash().bytes
  const message = Buffer.concat([Buffer.from([8, 1, 18, id.length + 2, 10, id.length]), id])
  return Buffer.concat([varint(message.length), message])
}

/** The library's server without a network. `target` is connected, and `stopStream` leads to it. */
async function startRelay() {
  const [target, stopStream, events] = [createPeer(), new MemoryStream(), new EventTarget()]
  const remoteAddr = multiaddr('/ip4/127.0.0.1/tcp/1')
  const handlers: StreamHandler[] = []
  const relay = circuitRelayServer({ reservations: { applyDefaultLimit: false } })({
    logger: defaultLogger(),
    events,
    registrar: { handle: (_: string, handler: StreamHandler) => handlers.push(handler), unhandle: () => {} },
    connectionGater: {},
    connectionManager: { getConnections: () => [{ remotePeer: target, newStream: async () => stopStream }] }
  } as never)
  await start(relay)
  onTestFinished(() => stop(relay))
  const { reservationStore } = relay as unknown as { reservationStore: { reserve(peer: PeerId): unknown } }
  const openHop = (request: Uint8Array) => {
    const hop = new MemoryStream()
    const served = handlers[0]?.(hop, { remotePeer: createPeer(), remoteAddr } as never)
    hop.feed(request)
    return { hop, served }
  }
  return { relay, events, target, stopStream, openHop, reserve: () => reservationStore.reserve(target) }
}

describe('unpatched, the relay server', () => {
  it('keeps the reservation of a peer that is gone', async () => {
    const { relay, events, target, reserve } = await startRelay()
    reserve()
    events.dispatchEvent(new CustomEvent('peer:disconnect', { detail: target }))
    await turn()
    expect(relay.reservations.has(target)).toBe(true)
  })

  it('ends a reservation by the timer of an earlier renewal', async () => {
    const { relay, target, reserve } = await startRelay()
    const timers = [new AbortController(), new AbortController(), new AbortController()]
    const timeout = vi.spyOn(AbortSignal, 'timeout')
    onTestFinished(() => timeout.mockRestore())
    for (const { signal } of timers) {
      timeout.mockReturnValueOnce(signal)
      reserve()
    }
    timers[1]?.abort()
    expect(relay.reservations.has(target)).toBe(false)
  })

  it('leaves a stream open that it has refused, and goes on reading it', async () => {
    const { target, openHop } = await startRelay()
    const { hop, served } = openHop(connectRequest(target))
    await served
    hop.feed(Buffer.alloc(MIB))
    expect([hop.status, hop.writeStatus, hop.readBufferLength]).toEqual(['open', 'writable', 0])
  })

  it('reads all that one side sends while the other side takes nothing', async () => {
    const { target, stopStream, openHop, reserve } = await startRelay()
    reserve()
    const { hop, served } = openHop(connectRequest(target))
    await until('the target is asked', () => stopStream.listenerCount('message') > 0)
    stopStream.feed(ACCEPTED)
    await served
    stopStream.onMuxerNeedsDrain()
    const chunk = Buffer.alloc(MIB)
    for (let count = 0; count < 64; count++) {
      await turn()
      hop.feed(chunk)
    }
    expect([hop.status, hop.readStatus, hop.readBufferLength]).toEqual(['open', 'readable', 0])
    expect(stopStream.writeBufferLength).toBe(MIB)
    // Only one of the two listeners has a reader. The other one keeps every byte.
    expect(hop.listenerCount('message')).toBe(2)
  })
})
