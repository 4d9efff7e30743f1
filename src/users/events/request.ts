/**
 * Validates what a subscriber asks for, whether by WebSocket or by HTTP: topic patterns, a cursor from which to resume,
 * and an optional read that supplies the initial state. See protocols/events.md.
 */
import { BAD_CURSOR, type Cursor, parseCursor } from '../../base/codec/events/cursor.ts'
import { checkPatterns } from '../../base/codec/events/topics.ts'

/** The read's message stays in memory for as long as the subscription lasts, so it must be small. */
export const READ_BYTES_MAX = 1024

export interface SubscriptionRequest {
  /** Sorted and distinct. */
  patterns: string[]
  cursor: Cursor | null
  read: Uint8Array | null
}

/** Returns the request, or what is wrong with it. */
export function checkRequest(topics: unknown, given: unknown, read: Uint8Array | null): SubscriptionRequest | string {
  const fault = checkPatterns(topics)
  if (fault !== null) return fault
  const cursor = typeof given === 'string' ? parseCursor(given) : null
  if (cursor === null && (given ?? null) !== null) return BAD_CURSOR
  if (read !== null && read.length > READ_BYTES_MAX)
    return `a subscription's read may have at most ${READ_BYTES_MAX} bytes`
  // A view would keep a larger buffer alive.
  return { patterns: [...new Set(topics as string[])].sort(), cursor, read: read && new Uint8Array(read) }
}
