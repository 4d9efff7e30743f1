import type { Socket } from 'node:net'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Stream } from '@libp2p/interface'
import { pipe, streamPair } from '@libp2p/utils'
import { expect, it } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { toPeerId } from '../../../src/network/index.ts'
import { pingByStream } from '../../../src/network/patches/ping.ts'
import { addBackpressure } from '../../../src/network/patches/relay-backpressure.ts'
import { startAttacker } from '../../unit/network/attacker.ts'
import { createKeyPairs, startNode, until } from '../../unit/network/helpers.ts'

const MIB = 1024 * 1024

it('a relay takes in no more than the other side reads', { timeout: 60_000 }, async () => {
  const [pair] = createKeyPairs(1) as [KeyPair]
  const relay = await startNode(pair, { reachability: 'public', relay: 'auto' })
  const sender = await startAttacker(relay, true, { relay: true })
  const reader = await startAttacker(relay, true, { relay: true })
  await reader.reserve()
  await sender.dial(`${relay.address}/p2p-circuit/p2p/${toPeerId(reader.publicKey)}`)
  const { maConn } = reader.connection as unknown as { maConn: { websocket: { _socket: Socket } } }
  maConn.websocket._socket.pause()
  const hop = sender.connection.streams.find(({ protocol }) => protocol.endsWith('/hop'))
  if (hop === undefined) throw new Error('unreachable')
  for (let count = 0; count < 64; count++) hop.send(Buffer.alloc(MIB))
  // What may go goes within some round trips.
  let left = Number.POSITIVE_INFINITY
  for (let still = 0; still < 10; still++) {
    await pingByStream(sender.connection, AbortSignal.timeout(20_000))
    if (hop.writeBufferLength < left) still = 0
    left = hop.writeBufferLength
  }
  expect(left).toBeGreaterThan(32 * MIB)
})

/** As libp2p's relay joins the two sides, the one that asked for it first. */
async function join(hop: Stream, stop: Stream): Promise<void> {
  const relay = addBackpressure({
    async onHop(stream: Stream) {
      await this.handleConnect({ stream: { unwrap: () => stream } }, {})
    },
    stopHop: ({ connection }: { connection: { newStream(): Promise<Stream> } }, _options: object) =>
      connection.newStream(),
    async handleConnect({ stream }: { stream: { unwrap(): Stream } }, options: object) {
      const target = await this.stopHop({ connection: { newStream: async () => stop } }, options)
      const source = stream.unwrap()
      pipe(source, target, source).catch(() => {})
    }
  })
  await relay.onHop(hop)
}

it('a relay ends both sides when it does not join them', { timeout: 60_000 }, async () => {
  const [sender, hop] = await streamPair()
  const [stop, reader] = await streamPair()
  const relay = addBackpressure({
    async onHop(_stream: Stream) {
      await this.handleConnect({ stream: { unwrap: () => hop } }, {})
    },
    stopHop: ({ connection }: { connection: { newStream(): Promise<Stream> } }, _options: object) =>
      connection.newStream(),
    async handleConnect(_init: object, options: object) {
      await this.stopHop({ connection: { newStream: async () => stop } }, options)
    }
  })
  await relay.onHop(hop)
  await until('both are closed', () => sender.status !== 'open' && reader.status !== 'open')
})

it('a relay keeps nothing of what it has handed on', { timeout: 60_000 }, async () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const [sender, hop] = await streamPair()
  const [stop, reader] = await streamPair()
  await join(hop, stop)
  let received = 0
  for (const end of [sender, reader]) {
    end.addEventListener('message', ({ data }) => {
      received += data.byteLength
    })
  }
  collect()
  const before = process.memoryUsage().arrayBuffers
  for (let count = 1; count <= 32; count++) {
    for (const end of [sender, reader]) end.send(Buffer.alloc(MIB))
    await until('it has come', () => received === 2 * count * MIB)
  }
  // What is dropped in one collection may be let go in the next.
  await until('the memory is free again', () => {
    collect()
    return process.memoryUsage().arrayBuffers - before < 16 * MIB
  })
})

it('what a side sent before it ended reaches the other one, also when the relay held it back', {
  timeout: 60_000
}, async () => {
  const [sender, hop] = await streamPair()
  const [stop, reader] = await streamPair()
  // The other side takes nothing more until the sender has ended.
  let isFull = true
  const send = stop.send.bind(stop)
  stop.send = (data) => send(data) && !isFull
  stop.addEventListener('drain', (event) => isFull && event.stopImmediatePropagation())
  await join(hop, stop)
  let received = 0
  reader.addEventListener('message', ({ data }) => {
    received += data.byteLength
  })
  const ended = new Promise((resolve) => reader.addEventListener('remoteCloseWrite', resolve))
  hop.addEventListener('remoteCloseWrite', () => {
    isFull = false
    stop.dispatchEvent(new Event('drain'))
  })
  for (let count = 0; count < 8; count++) sender.send(Buffer.alloc(MIB))
  await sender.close()
  await ended
  expect(received).toBe(8 * MIB)
})
