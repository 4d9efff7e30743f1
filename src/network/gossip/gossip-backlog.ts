/**
 * Bounds the total memory of the gossip that waits to be sent to slow peers. gossip.ts applies it to non-validators.
 */

import type { PeerOutbox } from './outbox.ts'

/** The memory overhead of each buffered piece. */
const PIECE_BYTES = 256

/**
 * Fault: gossipsub can bound each peer's unsent messages, but not their sum.
 * Repair: the fullest outboxes are reset until the rest fit `maxBytes`. A message that they share counts once.
 * Test: gossip-backlog.test.ts.
 */
export function cutSlowest(outboxes: readonly PeerOutbox[], maxBytes: number): void {
  const waiting = [...outboxes].sort((a, b) => a.unsentBytes - b.unsentBytes)
  if (waiting.reduce((sum, outbox) => sum + outbox.unsentBytes, 0) <= maxBytes) return
  const counted = new Set<ArrayBufferLike>()
  let total = 0
  for (const outbox of waiting) {
    for (const frame of outbox.unsentFrames) {
      if (total > maxBytes) break
      for (const { buffer } of frame instanceof Uint8Array ? [frame] : frame) {
        total += PIECE_BYTES + (counted.has(buffer) ? 0 : buffer.byteLength)
        counted.add(buffer)
      }
    }
    if (total > maxBytes) outbox.abort(new Error('too much gossip waits for the peer to read it'))
  }
}
