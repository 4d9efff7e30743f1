import type { Stream } from '@libp2p/interface'
import type { Uint8ArrayList } from 'uint8arraylist'
import { internalsOf } from '../../base/internals.js'
import { endsWith } from '../wire/chunks.js'
import type { OutboundGossip } from './gossipsub.js'

/** The party line may send this fraction of the bytes that overtake it, so that consensus cannot starve it. */
const PARTY_LINE_SHARE = 1 / 4

interface WriteBuffer {
  writeBuffer: Uint8ArrayList
}

/**
 * Fault: gossipsub sends in order, so on a slow link votes wait for seconds behind megabytes of the party line.
 * Repair: consensus frames overtake inside the stream's write buffer, whose limit still applies.
 * Test: gossip-order.test.ts.
 */
export function sendConsensusFirst(gossip: OutboundGossip, partyLineTopic: string): void {
  const stream = gossip.rawStream as Stream & WriteBuffer
  internalsOf<WriteBuffer>('@libp2p/utils', stream, ['writeBuffer'])
  internalsOf<OutboundGossip>('@libp2p/gossipsub', gossip, ['pushPrefixed'])
  const topic = Buffer.from(partyLineTopic)
  /** Lengths of the frames of the party line at the end of the buffer. */
  const waiting: number[] = []
  let waitingBytes = 0
  let owedBytes = 0
  const passFirst = (): void => {
    waitingBytes -= waiting.shift() ?? 0
  }
  gossip.pushPrefixed = (frame) => {
    const { writeBuffer } = stream
    // A frame that is sent even in part cannot be overtaken.
    while (waitingBytes > writeBuffer.byteLength) passFirst()
    // A frame with messages ends with their topic.
    const isPartyLine = endsWith(frame, topic)
    if (isPartyLine || waiting.length === 0 || stream.writeStatus !== 'writable') {
      stream.send(frame)
      if (!isPartyLine) return
      waiting.push(frame.byteLength)
      waitingBytes += frame.byteLength
      return
    }
    owedBytes += frame.byteLength * PARTY_LINE_SHARE
    while (waiting[0] !== undefined && waiting[0] <= owedBytes) {
      owedBytes -= waiting[0]
      passFirst()
    }
    const all = writeBuffer.sublist()
    const at = all.byteLength - waitingBytes
    writeBuffer.consume(all.byteLength)
    writeBuffer.append(all.sublist(0, at), frame)
    stream.send(all.sublist(at))
  }
}
