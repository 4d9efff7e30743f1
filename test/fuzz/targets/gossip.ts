import { RPC } from '@libp2p/gossipsub/message'
import { encodeSubscriptions, encodeTip, type FramePart, splitFrame } from '../../../src/network/gossip/gossip-frame.ts'
import { claim, target } from '../engine/target.ts'
import { mustWork, utf8 } from './shared.ts'

const ID = new Uint8Array(20)
const CONTROL = {
  ihave: [{ topicID: 'a', messageIDs: [ID, ID] }],
  iwant: [{ messageIDs: [ID] }],
  graft: [{ topicID: 'a' }],
  prune: [{ topicID: 'b', peers: [], backoff: 60 }],
  idontwant: []
}

function isSame(a: Uint8Array = new Uint8Array(), b: Uint8Array = new Uint8Array()): boolean {
  return Buffer.compare(a, b) === 0
}

export const gossipTargets = [
  target('gossip-frame', 'a gossip frame is refused, or gossipsub reads each part as it was checked', () => ({
    shape: 'protobuf',
    errors: [],
    seeds: [
      encodeSubscriptions(['a', 'b']),
      encodeTip(utf8('a tip')),
      RPC.encode({ messages: [{ topic: 'a', data: utf8('a vote') }] }),
      RPC.encode({ messages: [{ topic: 'b', data: utf8('words'), signature: ID }], control: CONTROL })
    ],
    run: (input) => {
      let parts: FramePart[]
      try {
        parts = splitFrame(input)
      } catch {
        return 'refused'
      }
      claim(isSame(Buffer.concat(parts.map(({ rpc }) => rpc)), input), 'the parts are not the frame')
      for (const part of parts) {
        if (part.kind === 'tip' || part.kind === 'unknown') continue
        const { messages } = mustWork('decoding a part', () => RPC.decode(part.rpc))
        claim(messages.length === (part.kind === 'message' ? 1 : 0), `a ${part.kind} hides a message`)
        if (part.kind === 'message') claim(isSame(messages[0]?.data, part.message.data), 'gossipsub reads other data')
      }
      return [...new Set(parts.map(({ kind }) => kind))].join()
    }
  }))
]
