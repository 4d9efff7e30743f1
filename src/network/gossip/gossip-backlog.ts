import type { Stream } from '@libp2p/interface'
import { internalsOf } from '../../base/internals.js'

/** The memory overhead of each buffered chunk. */
const PIECE_BYTES = 256

interface WriteBuffer {
  writeBuffer: Iterable<Uint8Array>
}

/**
 * Fault: gossipsub bounds each peer's unsent messages, but not their sum.
 * Repair: the fullest streams are reset until the rest fit `maxBytes`. A message that streams share counts once.
 * Test: gossip-backlog.test.ts.
 */
export function cutSlowest(streams: readonly Stream[], maxBytes: number): void {
  const waiting = [...streams].sort((a, b) => a.writeBufferLength - b.writeBufferLength)
  if (waiting.reduce((sum, stream) => sum + stream.writeBufferLength, 0) <= maxBytes) return
  const counted = new Set<ArrayBufferLike>()
  let total = 0
  for (const stream of waiting) {
    for (const { buffer } of internalsOf<WriteBuffer>('@libp2p/utils', stream, ['writeBuffer']).writeBuffer) {
      total += PIECE_BYTES + (counted.has(buffer) ? 0 : buffer.byteLength)
      counted.add(buffer)
      if (total > maxBytes) break
    }
    if (total > maxBytes) stream.abort(new Error('too much gossip waits for the peer to read it'))
  }
}
