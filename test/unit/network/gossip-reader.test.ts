import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { TimeShare } from '../../../src/base/util/rates/time-share.ts'
import { GossipReader, type GossipReaderParts } from '../../../src/network/gossip/gossip-reader.ts'
import { UnreadBudget } from '../../../src/network/gossip/unread.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'
import { varint } from '../../helpers/varint.ts'
import { gossipFrame } from './attacker.ts'
import { fakeParts, until } from './helpers.ts'

const frameOf = (dataBytes: number): Buffer => gossipFrame('npl', Buffer.alloc(dataBytes))
const GOOD = frameOf(2)
const BAD = Buffer.from([2, 0, 7])

/** Starts a reader whose peer has time while `hasTime` says so. `said` lists the frames taken and the penalties. */
function startReader(hasTime: (said: string[]) => boolean = () => true, isValidator = false) {
  const said: string[] = []
  const held: number[] = []
  const peer = { publicKey: 'aa'.repeat(32) } as Peer
  const parts = fakeParts<GossipReaderParts>(
    { validators: () => (isValidator ? [peer.publicKey] : []) },
    {
      peers: { get: () => peer, report: (_, rule) => void said.push(rule) },
      intake: {
        take: async (_, part) => said.push(`took ${part.kind === 'message' && part.message.data?.length}`) * 0,
        timeOf: () => ({ spend: (_: number) => (hasTime(said) ? 0 : 5) }) as TimeShare,
        unread: { set: (_, bytes) => void held.push(bytes) } as UnreadBudget
      }
    }
  )
  const stream = new MemoryStream()
  const reading = new GossipReader(parts, peer, stream).run()
  const end = (): Promise<void> => {
    stream.end()
    return reading
  }
  return { stream, said, held, end }
}

/** What the reader makes of the bytes, cut into pieces of this size. */
async function read(bytes: Uint8Array, size: number): Promise<{ said: string[]; aborted: boolean }> {
  const { stream, said, end } = startReader()
  for (let at = 0; at < bytes.length; at += size) stream.feed(bytes.subarray(at, at + size))
  await end()
  return { said, aborted: stream.status === 'aborted' }
}

it('reads no more than it has time for: the rest stays with the sender', async () => {
  let hasTime = false
  const { stream, said, end } = startReader(({ length }) => hasTime || length === 0)
  let sent = 0
  for (let look = 0; look < 200; look++) {
    if (stream.readStatus !== 'paused') {
      stream.feed(frameOf(65_536))
      sent++
    }
    await new Promise((resolve) => setTimeout(resolve, 1))
  }
  expect(said).toHaveLength(1)
  expect(sent).toBeLessThan(10)
  hasTime = true
  await end()
  expect(said).toEqual(Array(sent).fill('took 65536'))
})

it('takes the small frames of a validator in order, and only while it has time', async () => {
  let limit = 2
  const { stream, said, end } = startReader(({ length }) => length < limit, true)
  for (const bytes of [1, 200, 3, 4]) stream.feed(frameOf(bytes))
  await until('two are taken', () => said.length >= 2)
  await turn()
  expect(said).toEqual(['took 1', 'took 200'])
  limit = 9
  stream.feed(frameOf(5))
  await end()
  expect(said).toEqual(['took 1', 'took 200', 'took 3', 'took 4', 'took 5'])
})

it('rests between the messages of one frame', async () => {
  let [limit, asked] = [1, 0]
  const { stream, said, end } = startReader(({ length }) => {
    asked++
    return length < limit
  })
  const rpc = Buffer.concat([GOOD.subarray(1), GOOD.subarray(1)])
  stream.feed(Buffer.concat([varint(rpc.length), rpc]))
  await until('it asks again and again', () => asked > 12)
  expect(said).toEqual(['took 2'])
  limit = 9
  await end()
  expect(said).toEqual(['took 2', 'took 2'])
})

it('holds a frame back if other peers have used up the time while it arrived', async () => {
  let [asked, hasTime] = [0, true]
  const { stream, said, end } = startReader(() => {
    asked++
    return hasTime
  })
  stream.feed(GOOD.subarray(0, 1))
  hasTime = false
  stream.feed(GOOD.subarray(1))
  const before = asked
  await until('it asks again and again', () => asked > before + 2)
  expect(said).toEqual([])
  hasTime = true
  await end()
  expect(said).toEqual(['took 2'])
})

it('reports the buffered bytes of an incomplete frame', async () => {
  const { stream, held, end } = startReader()
  stream.feed(Buffer.concat([GOOD, Buffer.from([200, 1]), Buffer.alloc(100)]))
  await until('the first frame is taken', () => held.includes(0) && held.at(-1) === 102)
  await turn()
  stream.feed(Buffer.alloc(50))
  expect(held.at(-1)).toBe(150)
  await end()
  expect(held.at(-1)).toBe(0)
})

it('penalises each frame that does not decode, and goes on behind it', async () => {
  const bytes = Buffer.concat([GOOD, BAD, GOOD, frameOf(300)])
  for (const size of [1, 2, 5, bytes.length]) {
    expect(await read(bytes, size)).toEqual({ said: ['took 2', 'garbage', 'took 2', 'took 300'], aborted: false })
  }
})

it('finds nothing wrong with a stream that ends anywhere', async () => {
  const bytes = Buffer.concat([GOOD, frameOf(300)])
  for (let end = 0; end < bytes.length; end += 7) {
    const { said } = await read(bytes.subarray(0, end), 10)
    expect(said).toEqual(end < GOOD.length ? [] : ['took 2'])
  }
})

it('resets a stream with an impossible length', async () => {
  for (const length of [[0xff, 0xff, 0xff, 0x7f], Array(10).fill(0x80)]) {
    expect(await read(Buffer.from(length), 3)).toEqual({ said: ['oversized-message'], aborted: true })
  }
})

it('above the shared bound on unread bytes, resets the stream that has gone longest without a frame', () => {
  const cut: string[] = []
  const streamOf = (name: string) => ({ abort: () => void cut.push(name) })
  const [a, b, c, d] = [streamOf('a'), streamOf('b'), streamOf('c'), streamOf('d')]
  const unread = new UnreadBudget(100)
  for (const stream of [a, b, c]) unread.set(stream, 30)
  unread.set(a, 0)
  unread.set(a, 35)
  expect(cut).toEqual([])
  unread.set(c, 70)
  expect(cut).toEqual(['b', 'c'])
  unread.set(d, 65)
  expect(cut).toEqual(['b', 'c'])
  unread.set(d, 101)
  expect(cut).toEqual(['b', 'c', 'a', 'd'])
})
