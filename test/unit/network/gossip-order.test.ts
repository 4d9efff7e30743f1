import { randomBytes } from 'node:crypto'
import type { Connection, StreamMessageEvent } from '@libp2p/interface'
import { encode } from 'it-length-prefixed'
import { Uint8ArrayList } from 'uint8arraylist'
import { expect, it } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { PeerOutbox } from '../../../src/network/gossip/outbox.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'
import { startAttacker } from './attacker.ts'
import { createKeyPairs, startNode, until } from './helpers.ts'

const KIB = 1024
const TOPIC = '/hp/aa/npl/1'

/** Takes so many bytes and then no more until it is reopened. */
class NarrowStream extends MemoryStream {
  readonly sent = new Uint8ArrayList()
  #room = 0

  open(bytes: number): void {
    this.#room = bytes
    this.dispatchEvent(new Event('drain'))
  }

  override sendData(data: Uint8ArrayList): { sentBytes: number; canSendMore: boolean } {
    const sentBytes = Math.min(this.#room, data.byteLength)
    this.#room -= sentBytes
    this.sent.append(data.slice(0, sentBytes))
    return { sentBytes, canSendMore: this.#room > 0 }
  }
}

function connectionOf(stream: NarrowStream): Connection {
  return { newStream: async () => stream } as unknown as Connection
}

/** The stream is full from the start, and holds the subscriptions. */
async function createGossip(maxBytes = Number.POSITIVE_INFINITY) {
  const stream = new NarrowStream()
  const topics = { npl: TOPIC, consensus: '/hp/aa/consensus/1' }
  const outbox = new PeerOutbox({ protocols: [], topics, maxBytes, onSend: () => {} })
  await outbox.use(connectionOf(stream))
  const push = (name: string, topic: string, bytes: number): boolean =>
    outbox.send(encode.single(Buffer.from(name.padEnd(bytes - topic.length, '.') + topic)))
  return {
    outbox,
    stream,
    say: (name: string, bytes = KIB) => push(name, TOPIC, bytes),
    vote: (name: string, bytes = 100) => push(name, '/hp/aa/consensus/1', bytes),
    /** The names of the frames that were sent after the subscriptions, in their order. */
    names: async (of = stream) => {
      of.open(Number.POSITIVE_INFINITY)
      await Promise.resolve()
      const names: string[] = []
      for (const rest = of.sent.sublist(); rest.byteLength > 0;) {
        const length = (rest.get(0) & 0x7f) + (rest.get(0) < 0x80 ? 0 : rest.get(1) * 0x80)
        rest.consume(rest.get(0) < 0x80 ? 1 : 2)
        names.push(Buffer.from(rest.slice(0, length)).toString().split('.')[0] as string)
        rest.consume(length)
      }
      return names.slice(1)
    }
  }
}

it('consensus overtakes the party line that waits, each in its own order', async () => {
  const { stream, say, vote, names } = await createGossip()
  for (const name of ['a', 'b', 'c']) say(name)
  vote('1')
  vote('2')
  say('d')
  vote('3')
  expect(await names()).toEqual(['1', '2', '3', 'a', 'b', 'c', 'd'])
  expect(stream.writeBufferLength).toBe(0)
})

it('a frame of which a part was sent is sent to its end first', async () => {
  const { stream, say, vote, names } = await createGossip()
  for (const name of ['a', 'b', 'c']) say(name)
  stream.open(KIB + 500)
  await Promise.resolve()
  vote('1')
  say('d')
  vote('2')
  expect(await names()).toEqual(['a', 'b', '1', '2', 'c', 'd'])
})

it('the party line goes on beside consensus that never ends', async () => {
  const { say, vote, names } = await createGossip()
  for (const name of ['a', 'b', 'c']) say(name)
  for (let count = 0; count < 12; count++) vote(String(count), KIB)
  const order = await names()
  expect(order.filter((name) => /\d/.test(name))).toEqual(Array.from({ length: 12 }, (_, count) => String(count)))
  expect(order.indexOf('a')).toBeLessThan(6)
  expect(order.indexOf('b')).toBeLessThan(11)
  expect(order.filter((name) => /[a-c]/.test(name))).toEqual(['a', 'b', 'c'])
})

it('what waits goes to a new connection, and the frame in progress ends on the old one', async () => {
  const { outbox, stream, say, vote, names } = await createGossip()
  for (const name of ['a', 'b']) say(name)
  stream.open(500)
  await Promise.resolve()
  const next = new NarrowStream()
  await outbox.use(connectionOf(next))
  vote('1')
  expect(await names(next)).toEqual(['1', 'b'])
  expect(await names()).toEqual(['a'])
  await until('the old stream is ended', () => stream.writeStatus === 'closed')
})

it('a peer for which too much waits loses its stream and what waited', async () => {
  const { outbox, stream, say } = await createGossip(3.5 * KIB)
  for (const name of ['a', 'b', 'c']) say(name)
  expect(stream.status).toBe('open')
  say('d')
  expect(stream.status).toBe('aborted')
  expect(say('e')).toBe(false)
  expect(outbox).toMatchObject({ connection: null, unsentBytes: 0, unsentFrames: [] })
})

it('a node sends so to a peer that is slow to read', { timeout: 60_000 }, async () => {
  const [pair] = createKeyPairs(1) as [KeyPair]
  const node = await startNode(pair, { validators: () => [pair.publicKey] })
  const stream = await (await startAttacker(node, true)).neglectGossip(['consensus', 'npl'])
  await until('it is subscribed', () => node.network.subscribers('npl').length === 1)
  const talk = Array.from({ length: 4 }, () => randomBytes(500 * KIB))
  for (const words of talk) await node.network.publish('npl', words)
  const vote = randomBytes(100)
  await node.network.publish('consensus', vote)
  const received: Uint8Array[] = []
  let bytes = 0
  stream.addEventListener('message', ({ data }: StreamMessageEvent) => {
    received.push(data.subarray())
    bytes += data.byteLength
  })
  stream.resume()
  await until('all has come', () => bytes > 4 * 500 * KIB + vote.length)
  const all = Buffer.concat(received)
  const places = talk.map((words) => all.indexOf(words.subarray(0, 32)))
  expect(places).toEqual([...places].sort((a, b) => a - b))

  expect(all.indexOf(vote)).toBeLessThan(places[3] as number)
})
