import { setImmediate as turn } from 'node:timers/promises'
import { type Connection, type StreamHandler, start } from '@libp2p/interface'
import { type PingComponents, ping } from '@libp2p/ping'
import { streamPair } from '@libp2p/utils'
import { yamux } from '@libp2p/yamux'
import { describe, expect, it } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { pingByStream, pingConnection } from '../../../src/network/patches/ping.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'
import { startAttacker } from './attacker.ts'
import { createKeyPairs, startNode, until } from './helpers.ts'

const MIB = 1024 * 1024

it('a stranger that pings and reads no answer is cut before it has filled the memory', {
  timeout: 60_000
}, async () => {
  const [pair] = createKeyPairs(1) as [KeyPair]
  const node = await startNode(pair)
  const { connection } = await startAttacker(node, false)
  expect(await pingByStream(connection, AbortSignal.timeout(20_000))).toBeGreaterThan(0)
  const stream = await connection.newStream('/ipfs/ping/1.0.0')
  stream.pause()
  for (let count = 0; count < 64; count++) stream.send(Buffer.alloc(MIB))
  await until('the stream is reset', () => stream.status !== 'open')
  expect(stream.writeBufferLength).toBeGreaterThan(32 * MIB)
})

it('nothing is kept of what a peer sends after its answer, and its stream is reset', { timeout: 30_000 }, async () => {
  const [ours, theirs] = await streamPair()
  theirs.addEventListener('message', ({ data }) => theirs.send(data))
  const connection = { newStream: async () => ours } as unknown as Connection
  await pingByStream(connection, AbortSignal.timeout(20_000))
  theirs.send(Buffer.alloc(MIB))
  await until('it has come', () => ours.readBufferLength === MIB)
  await until('the stream is reset', () => ours.status === 'aborted')
})

it('unpatched, the ping service takes in all that a peer sends who reads no answer', async () => {
  const handlers: StreamHandler[] = []
  const registrar = { handle: (_: string, handler: StreamHandler) => handlers.push(handler) }
  await start(ping()({ registrar } as unknown as PingComponents))
  const stream = new MemoryStream()
  stream.onMuxerNeedsDrain()
  const served = handlers[0]?.(stream, {} as Connection)
  const chunk = Buffer.alloc(MIB)
  for (let count = 0; count < 64; count++) {
    await turn()
    stream.feed(chunk)
  }
  expect([stream.status, stream.readStatus, stream.readBufferLength]).toEqual(['open', 'readable', 0])
  stream.abort(new Error('the test is over'))
  await expect(served).rejects.toBeDefined()
})

describe('the late answer to a ping of yamux', () => {
  const ANSWER = Uint8Array.of(0, 2, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0)
  type Muxer = { ping(options: { signal: AbortSignal }): Promise<number> }

  /** Returns the status of the connection. */
  async function answerLate(send: (muxer: Muxer, signal: AbortSignal) => Promise<number>): Promise<string> {
    const transport = new MemoryStream()
    const muxer = yamux({ enableKeepAlive: false })().createStreamMuxer(transport) as unknown as Muxer
    const controller = new AbortController()
    const answered = send(muxer, controller.signal)
    controller.abort(new Error('too late'))
    await expect(answered).rejects.toThrow('too late')
    transport.feed(ANSWER)
    return transport.status
  }

  it('unpatched, aborts the connection', async () => {
    expect(await answerLate((muxer, signal) => muxer.ping({ signal }))).toBe('aborted')
  })

  it('does no harm', async () => {
    const connectionOf = (muxer: Muxer) =>
      Object.assign(new EventTarget(), { muxer, multiplexer: '/yamux/1.0.0' }) as unknown as Connection
    expect(await answerLate((muxer, signal) => pingConnection(connectionOf(muxer), signal))).toBe('open')
  })
})
