import { once } from 'node:events'
import { writeSync } from 'node:fs'
import { PassThrough, Writable } from 'node:stream'
import koffi from 'koffi'
import { describe, expect, it, vi } from 'vitest'
import { hasCalls, type Libc, loadLibc, type Received } from '../../../src/base/system/libc.ts'
import { DEFAULT_LIMITS } from '../../../src/contract/index.ts'
import { EarlyPartyMessages } from '../../../src/contract/party-line/early-messages.ts'
import { MessageChannel } from '../../../src/contract/party-line/message-channel.ts'
import { PartyLine } from '../../../src/contract/party-line/party-line.ts'
import { SenderOrder } from '../../../src/contract/party-line/sender-order.ts'
import { closeQuietly } from '../../../src/contract/temp-files.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { keyOf, onCleanup } from '../../unit/contract/helpers.ts'

describe('SenderOrder', () => {
  const text = (messages: Uint8Array[]) => messages.map((data) => Buffer.from(data).toString())

  it('gives messages in order, once, within its limits', () => {
    const order = new SenderOrder({ messages: 4, bytes: 6 })
    expect(order.add(1, Buffer.from('b'))).toBe(true)
    expect(order.add(1, Buffer.from('b'))).toBe(false)
    expect(order.add(4, Buffer.from('e'))).toBe(false)
    expect(text(order.take())).toEqual([])
    expect(order.hasGap).toBe(true)
    expect(order.add(0, Buffer.from('a'))).toBe(true)
    expect(text(order.take())).toEqual(['a', 'b'])
    expect(order.add(0, Buffer.from('a'))).toBe(false)
    expect(order.add(2, Buffer.from('12345'))).toBe(false)
    order.end(3)
    order.end(1)
    expect(order.hasEnded).toBe(false)
    expect(order.add(3, Buffer.from('x'))).toBe(false)
    expect(order.add(2, Buffer.from('c'))).toBe(true)
    expect(text(order.take())).toEqual(['c'])
    expect(order.hasEnded).toBe(true)
  })

  it('gives up what is missing', () => {
    const order = new SenderOrder({ messages: 10, bytes: 100 })
    order.add(5, Buffer.from('f'))
    order.add(2, Buffer.from('c'))
    order.end(7)
    expect(text(order.skipGaps())).toEqual(['c', 'f'])
    expect(order.hasEnded).toBe(true)
    expect(order.hasGap).toBe(false)
  })

  it('takes what is missing however many wait for it', () => {
    const order = new SenderOrder({ messages: 4096, bytes: 100_000 })
    for (let ordinal = 1; ordinal < 4096; ordinal++) order.add(ordinal, Buffer.from('x'))
    expect(order.add(0, Buffer.from('a'))).toBe(true)
    expect(order.take()).toHaveLength(4096)
  })
})

describe('the socket of the party line', () => {
  it(
    'gives empty messages one by one, as it does others: who writes them without end must not keep the node',
    NEEDS_LINUX,
    () => {
      const libc = loadLibc()
      if (!hasCalls(libc, 'openMessageSockets', 'receive')) throw new Error('the C library lacks message sockets')
      const [ours, theirs] = libc.openMessageSockets()
      onCleanup(() => [ours, theirs].forEach(closeQuietly))
      for (const text of ['', '', 'x', '']) writeSync(theirs, Buffer.from(text))
      const sizes = Array.from({ length: 4 }, () => libc.receive(ours, Buffer.alloc(8)))
      expect(sizes).toEqual([0, 0, 1, 0].map((size) => ({ kind: 'message', size })))
      expect(libc.receive(ours, Buffer.alloc(8))).toEqual({ kind: 'nothing' })
    }
  )

  it('has ended when the contract shuts its side down and keeps it open', NEEDS_LINUX, () => {
    const libc = loadLibc()
    if (!hasCalls(libc, 'openMessageSockets', 'receive')) throw new Error('the C library lacks message sockets')
    const [ours, theirs] = libc.openMessageSockets()
    onCleanup(() => [ours, theirs].forEach(closeQuietly))
    writeSync(theirs, Buffer.from('x'))
    const shutdown = koffi.load(null).func('int shutdown(int fd, int how)')
    expect(shutdown(theirs, 1)).toBe(0)
    expect(libc.receive(ours, Buffer.alloc(8))).toEqual({ kind: 'message', size: 1 })
    expect(libc.receive(ours, Buffer.alloc(8))).toEqual({ kind: 'closed' })
  })

  it('is given up when somebody still writes after the end of the contract', () => {
    let left = 1_000_000
    const receive = (): Received => {
      if (--left === 0) throw new Error('read for ever')
      return { kind: 'message', size: 1 }
    }
    const channel = new MessageChannel({ ...(loadLibc() as Libc).openChannel('one-way'), receive }, 100)
    onCleanup(() => channel.close())
    channel.start({ onMessage: () => {}, onClosed: () => {} })
    channel.drain()
  })
})

/** A party line of two. */
function openPartyLine(limits = DEFAULT_LIMITS) {
  const [self, other] = [keyOf(1), keyOf(2)]
  const [seq, lcl] = [3, keyOf(3)]
  const line = new PartyLine({
    ...{ seq, lcl, self, members: [self, other], limits },
    ...{ connected: () => [other], send: () => {}, onLimit: () => {} }
  })
  onCleanup(() => line.finish())
  return { line, seq, lcl, other }
}

it('a party line ends in time for the contract to go on, however long another node talks', () => {
  vi.useFakeTimers()
  onCleanup(() => void vi.useRealTimers())
  const { line, seq, lcl, other } = openPartyLine({ ...DEFAULT_LIMITS, execTimeoutMs: 10_000 })
  const toContract = new PassThrough().resume()
  line.start(() => toContract)
  vi.advanceTimersByTime(2_000)
  line.onClosed()
  const talkFor = (ms: number) => {
    for (const end = performance.now() + ms; performance.now() < end; vi.advanceTimersByTime(100)) {
      line.receive({ seq, lcl, sender: other, ordinal: ordinal++, data: Buffer.from('x') })
    }
  }
  let ordinal = 0
  talkFor(3_900)
  expect(toContract.writableEnded).toBe(false)
  talkFor(200)
  expect(toContract.writableEnded).toBe(true)
})

it('a party line waits for each message that is missing, not only for the first', () => {
  vi.useFakeTimers()
  onCleanup(() => void vi.useRealTimers())
  const { line, seq, lcl, other } = openPartyLine()
  const toContract = new PassThrough()
  line.start(() => toContract)
  const hear = (...ordinals: number[]) => {
    for (const ordinal of ordinals)
      line.receive({ seq, lcl, sender: other, ordinal, data: Buffer.from(`<${ordinal}>`) })
  }
  const heard = () => {
    vi.advanceTimersByTime(1)
    let text = ''
    for (let chunk = toContract.read(); chunk !== null; chunk = toContract.read()) text += chunk
    return text.match(/<\d>/g)
  }
  hear(1, 0)
  vi.advanceTimersByTime(240)
  hear(3)
  vi.advanceTimersByTime(240)
  hear(2)
  expect(heard()).toEqual(['<0>', '<1>', '<2>', '<3>'])
  hear(5)
  vi.advanceTimersByTime(260)
  hear(4)
  expect(heard()).toEqual(['<5>'])
})

it('a party line wakes the contract once for all that comes together', async () => {
  const { line, seq, lcl, other } = openPartyLine()
  const written: number[] = []
  const count = (chunks: number, done: () => void) => {
    written.push(chunks)
    done()
  }
  const toContract = new Writable({
    write: (_chunk, _encoding, done) => count(1, done),
    writev: (chunks, done) => count(chunks.length, done)
  })
  line.start(() => toContract)
  for (const ordinal of [0, 1, 2]) line.receive({ seq, lcl, sender: other, ordinal, data: Buffer.from('x') })
  line.onMessage(Buffer.from('own'), 3)
  line.receive({ seq, lcl, sender: other, ordinal: 3, end: true })
  line.onClosed()
  await once(toContract, 'finish')
  expect(written).toEqual([8])
})

describe('EarlyPartyMessages', () => {
  const message = (sender: number, seq: number, size = 10, lcl = keyOf(seq)) => ({
    sender: keyOf(sender),
    seq,
    lcl,
    ordinal: 0,
    data: Buffer.alloc(size)
  })

  it('keeps messages for the next ledgers, bounded for each sender and in all', () => {
    const room = new EarlyPartyMessages({ senderMessages: 10, senderBytes: 25, totalBytes: 60 })
    room.begin(5, keyOf(5))
    expect(room.add(message(1, 4))).toBe(false)
    expect(room.add(message(1, 6))).toBe(true)
    expect(room.add(message(1, 6))).toBe(true)
    expect(room.add(message(1, 6))).toBe(false)
    expect(room.add(message(2, 6, 10, keyOf(99)))).toBe(true)
    expect(room.add(message(2, 7))).toBe(true)
    expect(room.add(message(3, 6, 21))).toBe(false)
    expect(room.begin(6, keyOf(6))).toHaveLength(2)
    expect(room.bytes).toBe(30)
    expect(room.begin(7, keyOf(7))).toHaveLength(1)
    expect(room.begin(8, keyOf(8))).toEqual([])
    expect(room.bytes).toBe(0)
  })

  it('has room for others however many messages one sender has', () => {
    const room = new EarlyPartyMessages({ senderMessages: 4096, senderBytes: 100_000, totalBytes: 1_000_000 })
    for (let count = 0; count < 100_000; count++) room.add(message(1, 6 + (count % 2), 1))
    expect(room.add(message(2, 6))).toBe(true)
  })

  it("keeps a sender's newest ledgers, however far this node is behind", () => {
    const room = new EarlyPartyMessages({ senderMessages: 10, senderBytes: 100, totalBytes: 1000 })
    room.begin(1, keyOf(1))
    for (let seq = 1; seq <= 1000; seq++) expect(room.add(message(1, seq))).toBe(true)
    expect(room.bytes).toBe(640)
    for (const seq of [937, 1000]) expect(room.begin(seq, keyOf(seq))).toHaveLength(1)
  })

  it('makes room at the cost of the current ledger, and then of the sender with the most ledgers', () => {
    const room = new EarlyPartyMessages({ senderMessages: 10, senderBytes: 100, totalBytes: 100 })
    room.add(message(3, 1, 90))
    room.begin(1, keyOf(1))
    for (const seq of [2, 3, 4]) expect(room.add(message(2, seq))).toBe(true)
    for (let seq = 2; seq <= 50; seq++) expect(room.add(message(1, seq))).toBe(true)
    expect(room.bytes).toBe(100)
    expect(room.begin(2, keyOf(2))).toEqual([message(2, 2)])
    expect(room.begin(50, keyOf(50))).toEqual([message(1, 50)])
  })

  it('does not let a replayed end use up the room of its sender', () => {
    const room = new EarlyPartyMessages({ senderMessages: 2, senderBytes: 100, totalBytes: 100 })
    for (let count = 0; count < 3; count++) room.add({ ...message(1, 1), ordinal: 1, end: true })
    expect(room.add(message(1, 1))).toBe(true)
  })
})
