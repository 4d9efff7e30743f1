/**
 * A cursor is a subscriber's position in the stream of the contract's events, with which it resumes after a reconnect.
 * Its text is `seq`, `seq-timeMs` or `seq-timeMs-count`. Browsers load this file. See protocols/events.md.
 */

export interface Cursor {
  /** The last ledger that the subscriber has received, wholly or in part. */
  seq: number
  /** That ledger's time, which tells it from a ledger of the same number in another history. Null if it is unknown. */
  timeMs: number | null
  /** How many of that ledger's events the subscriber has received. Null means all of them. */
  count: number | null
}

const CURSOR = /^(0|[1-9]\d{0,14})(?:-(0|[1-9]\d{0,14})(?:-([1-9]\d{0,5}))?)?$/

export const BAD_CURSOR = "the cursor is malformed: give one that a node has sent, or a ledger's number"

/** Returns null for a malformed text. */
export function parseCursor(text: string): Cursor | null {
  const [, seq, timeMs, count] = CURSOR.exec(text) ?? []
  if (seq === undefined) return null
  const numberOf = (digits: string | undefined) => (digits === undefined ? null : Number(digits))
  return { seq: Number(seq), timeMs: numberOf(timeMs), count: numberOf(count) }
}

export function formatCursor({ seq, timeMs, count }: Cursor): string {
  if (timeMs === null) return String(seq)
  return count === null ? `${seq}-${timeMs}` : `${seq}-${timeMs}-${count}`
}

export function isBefore(one: Cursor, other: Cursor): boolean {
  if (one.seq !== other.seq) return one.seq < other.seq
  return one.count !== null && (other.count === null || one.count < other.count)
}
