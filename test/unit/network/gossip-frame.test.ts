import { RPC } from '@libp2p/gossipsub/message'
import { encode } from 'it-length-prefixed'
import { describe, expect, it } from 'vitest'
import { splitFrame, withLength } from '../../../src/network/gossip/gossip-frame.ts'
import { varint } from '../../helpers/varint.ts'

const SUBSCRIPTION = 1
const MESSAGE = 2
const CONTROL = 3
const IWANT = 2
const DATA = 2

function field(number: number, body: Uint8Array): Buffer {
  return Buffer.concat([varint(number * 8 + 2), varint(body.byteLength), body])
}

/** A field without content, as often as that. */
function empty(number: number, count: number): Buffer {
  return Buffer.alloc(2 * count, Buffer.from([number * 8 + 2, 0]))
}

describe('a frame of gossip', () => {
  it('has what gossipsub wrote into it', () => {
    const ids = Array.from({ length: 5000 }, (_, index) => new Uint8Array(20).fill(index))
    const ihave = ['a', 'b'].map((topicID) => ({ topicID, messageIDs: ids }))
    const rpc = {
      subscriptions: [{ subscribe: true, topic: 'a' }, { topic: 'b' }],
      messages: [
        { topic: 'a', data: new Uint8Array(1000).fill(7) },
        { topic: 'b', data: Uint8Array.of(1), signature: Uint8Array.of(2), seqno: Uint8Array.of(3) }
      ],
      control: { ihave, iwant: [{ messageIDs: ids }], graft: [{ topicID: 'a' }], prune: [], idontwant: [] }
    }
    const frame = RPC.encode(rpc)
    const parts = splitFrame(frame)
    expect(parts.map(({ kind }) => kind)).toEqual(['subscription', 'subscription', 'message', 'message', 'control'])
    expect(parts.flatMap((part) => (part.kind === 'message' ? [part.message] : []))).toEqual(rpc.messages)
    expect(parts.flatMap((part) => RPC.decode(part.rpc).messages)).toEqual(rpc.messages)
    // Thousands of ids: compared as bytes.
    expect(Buffer.compare(Buffer.concat(parts.map((part) => part.rpc)), frame)).toBe(0)
  })

  it('has a part that can be charged even if it is empty', () => {
    expect(splitFrame(new Uint8Array())).toMatchObject([{ kind: 'unknown' }])
  })

  it('unpatched, is decoded within all limits however often its control field repeats', () => {
    const frame = Buffer.concat(Array(100).fill(field(CONTROL, field(IWANT, empty(1, 5000)))))
    const limits = { subscriptions: 1, messages: 1, control: { iwant: 1, iwant$: { messageIDs: 5000 } } }
    expect(RPC.decode(frame, { limits }).control?.iwant[0]?.messageIDs).toHaveLength(5000)
  })

  it.each([
    ['ids without end', field(CONTROL, Buffer.concat(Array(523).fill(field(IWANT, empty(1, 5000)))))],
    ['control messages again and again', Buffer.concat(Array(100).fill(field(CONTROL, field(IWANT, empty(1, 5000)))))],
    ['large control messages', field(CONTROL, field(9, Buffer.alloc(400_000)))],
    ['a large subscription', field(SUBSCRIPTION, field(2, Buffer.alloc(400_000)))],
    ['empty messages without end', empty(MESSAGE, 2_000_000)],
    ['subscriptions without end', empty(SUBSCRIPTION, 2_000_000)],
    ['unknown fields without end', empty(9, 2_000_000)],
    ['a message with data again and again', field(MESSAGE, empty(DATA, 2_000_000))],
    // A decoder that takes the length of the inner field for true goes on in the middle of what follows.
    [
      'a subscription that reads on behind its end',
      Buffer.concat([field(SUBSCRIPTION, Buffer.from([0x12, 9])), empty(9, 9)])
    ],
    ['a field of another kind', Buffer.from([CONTROL * 8, 0])],
    ['a length beyond the end', Buffer.from([MESSAGE * 8 + 2, 200, 1, 0])],
    ['a number without end', Buffer.alloc(20, 0xff)]
  ])('with %s is refused', (_name, frame) => {
    expect(() => splitFrame(frame)).toThrow()
  })
})

it.each([5, 127, 128, 16_384, 1_000_000])('an RPC of %i bytes is framed as gossipsub frames it', (bytes) => {
  const rpc = Buffer.alloc(bytes, 7)
  expect(Buffer.compare(withLength(rpc).subarray(), encode.single(rpc).subarray())).toBe(0)
})
