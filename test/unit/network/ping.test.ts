import type { Connection } from '@libp2p/interface'
import { streamPair } from '@libp2p/utils'
import { expect, it } from 'vitest'
import type { KeyPair } from '../../../src/crypto/index.js'
import { pingByStream } from '../../../src/network/patches/ping.js'
import { startAttacker } from './attacker.js'
import { createKeyPairs, startNode, until } from './helpers.js'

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
