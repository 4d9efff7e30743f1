import { randomBytes } from 'node:crypto'
import { setImmediate as turn } from 'node:timers/promises'
import { defaultLogger } from '@libp2p/logger'
import { type NoiseComponents, noise } from '@libp2p/noise'
import type { Uint8ArrayList } from 'uint8arraylist'
import { describe, expect, it } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { toPrivateKey } from '../../../src/network/addresses/peer-id.ts'
import { repairedNoise } from '../../../src/network/patches/noise.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'

/** Delivers to `other` if there is one, and otherwise keeps each write. */
class Wire extends MemoryStream {
  other: Wire | null = null
  hasRoom = true
  readonly writes: Uint8Array[] = []

  override sendData(data: Uint8ArrayList): { sentBytes: number; canSendMore: boolean } {
    const { other } = this
    if (other === null) this.writes.push(...data)
    else setImmediate(() => other.feed(data.slice()))
    return { sentBytes: data.byteLength, canSendMore: this.hasRoom }
  }
}

/** Runs the handshake. Afterwards the test carries the sender's writes to the receiver. */
async function connect(sending = repairedNoise(), receiving = repairedNoise()) {
  const components = () => ({ privateKey: toPrivateKey(createKeyPair()), logger: defaultLogger() }) as NoiseComponents
  const [out, into] = [new Wire(), new Wire()]
  out.other = into
  into.other = out
  const options = { skipStreamMuxerNegotiation: true }
  const [{ connection: sender }, { connection: receiver }] = await Promise.all([
    sending(components()).secureOutbound(out, options),
    receiving(components()).secureInbound(into, options)
  ])
  out.other = null
  const got: Uint8Array[] = []
  receiver.addEventListener('message', ({ data }) => got.push(data.subarray()))
  /** Returns the plaintext that comes of all writes, cut into pieces of this size. */
  const deliver = (size = Number.MAX_SAFE_INTEGER): Buffer => {
    const bytes = Buffer.concat(out.writes.splice(0))
    for (let at = 0; at < bytes.length; at += size) into.feed(bytes.subarray(at, at + size))
    return Buffer.concat(got.splice(0))
  }
  return { sender, receiver, out, into, deliver }
}

it.each([
  ['to the library', repairedNoise(), noise()],
  ['from the library', noise(), repairedNoise()],
  ['to a node without libsodium', repairedNoise(), repairedNoise(null)],
  ['from a node without libsodium', repairedNoise(null), repairedNoise()]
])('carries data %s, wherever the transport cuts it', async (_, sending, receiving) => {
  const { sender, deliver } = await connect(sending, receiving)
  for (const [bytes, size] of [
    [1, 1],
    [40, 7],
    [40, 59],
    [65_519, 65_536],
    [200_000, 50_001],
    [200_000, 1e6]
  ] as const) {
    const messages = [randomBytes(bytes), randomBytes(bytes)]
    for (const message of messages) {
      sender.send(message)
      await turn()
    }
    expect(deliver(size).equals(Buffer.concat(messages))).toBe(true)
  }
})

it('shows neither the plaintext nor that two messages are equal', async () => {
  const { sender, out } = await connect()
  const secret = randomBytes(32)
  const records = [secret, secret].map((message) => {
    sender.send(Buffer.from(message))
    return Buffer.concat(out.writes.splice(0))
  })
  expect(records.map((record) => record.includes(secret))).toEqual([false, false])
  expect(records[0]).not.toEqual(records[1])
})

it('passes backpressure on, and sends the rest when the transport has drained', async () => {
  const { sender, out, deliver } = await connect()
  out.hasRoom = false
  expect(sender.send(Buffer.alloc(20_000))).toBe(false)
  expect(sender.send(Buffer.from('rest'))).toBe(false)
  await turn()
  expect(deliver()).toHaveLength(20_000)
  out.hasRoom = true
  out.dispatchEvent(new Event('drain'))
  await turn()
  expect(deliver().toString()).toBe('rest')
})

it('loses nothing that was sent just before the transport is closed', async () => {
  const { sender, out, deliver } = await connect()
  sender.send(Buffer.from('last'))
  await out.close()
  expect(deliver().toString()).toBe('last')
})

it('throws nothing at a sender who has not heard that the transport is closed', async () => {
  const { sender, out } = await connect()
  out.writeStatus = 'closing'
  expect(sender.send(Buffer.from('late'))).toBe(false)
  expect([sender.status, out.writes]).toEqual(['open', []])
})

it.each([
  ['altered', (record: Uint8Array) => record.map((byte, at) => (at === 2 ? byte ^ 1 : byte))],
  ['shorter than a tag', () => Uint8Array.of(0, 1, 7)]
])('aborts the connection at a record that is %s', async (_, damage) => {
  const { sender, receiver, out, into, deliver } = await connect()
  sender.send(Buffer.from('vote'))
  await turn()
  out.writes.unshift(damage(Buffer.concat(out.writes)))
  expect(deliver()).toHaveLength(0)
  expect([receiver.status, into.status]).toEqual(['aborted', 'aborted'])
})

it.each([
  [20_000, 12],
  [140, 1024 * 1024]
])('aborts the connection before %i chunks of %i bytes wait for a peer that does not read', async (count, size) => {
  const { sender, out } = await connect()
  const chunk = Buffer.alloc(size)
  out.hasRoom = false
  for (let sent = 0; sent < count && sender.status === 'open'; sent++) sender.send(chunk)
  expect([sender.status, out.status]).toEqual(['aborted', 'aborted'])
})

/** Sends a record, and feeds all but its last byte one by one through a single buffer, which a view would keep. */
async function feedBytewise({ sender, out, into }: Awaited<ReturnType<typeof connect>>): Promise<Uint8Array> {
  sender.send(Buffer.alloc(1000, 'a'))
  await turn()
  const record = Buffer.concat(out.writes.splice(0))
  into.feed(record.subarray(0, 2))
  const reused = new Uint8Array(1)
  for (const byte of record.subarray(2, -1)) into.feed(reused.fill(byte))
  return record.subarray(-1)
}

it('keeps no piece of a record that comes byte by byte', async () => {
  const ends = await connect()
  ends.out.writes.push(await feedBytewise(ends))
  expect(ends.deliver().toString()).toBe('a'.repeat(1000))
})

describe('unpatched, @libp2p/noise', () => {
  it('keeps every piece of a record that comes byte by byte', async () => {
    const ends = await connect(noise(), noise())
    await feedBytewise(ends)
    const { decoder } = ends.receiver as unknown as { decoder: { buffer: Uint8ArrayList } }
    expect([...decoder.buffer].length).toBeGreaterThan(1000)
  })

  it.each([
    [20_000, 12],
    [140, 1024 * 1024]
  ])('lets %i chunks of %i bytes wait for a peer that does not read', async (count, size) => {
    const { sender, out } = await connect(noise())
    const chunk = Buffer.alloc(size)
    out.hasRoom = false
    for (let sent = 0; sent < count; sent++) sender.send(chunk)
    expect([sender.status, sender.writeBufferLength]).toEqual(['open', (count - 1) * size])
  })
})
