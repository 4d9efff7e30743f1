/**
 * The reports by which a node shows a client that a large message is on its way. A browser sees only whole messages, and
 * no client sees how much of its own has left the buffers. See protocols/users.md, "Large messages".
 *
 * A report has the form of a call's reply: the tag, a number in place of the id, and one of these statuses.
 */
export const REPORT = {
  /** The next messages are the pieces of one binary message. The number is its length. */
  binaryFollows: 3,
  textFollows: 4,
  /** A message of the client is still arriving. The number counts the bytes since the last report. */
  receiving: 5,
  received: 6
} as const

/** The slowest link carries a piece in a few seconds. */
export const PIECE_BYTES = 32 * 1024
const TAG_BYTES = 16

export function encodeReport(tag: Uint8Array, status: number, count: number): Uint8Array {
  const report = new Uint8Array(TAG_BYTES + 5)
  report.set(tag)
  new DataView(report.buffer).setUint32(TAG_BYTES, count)
  report[TAG_BYTES + 4] = status
  return report
}

/** Returns null for any other message. */
export function decodeReport(tag: Uint8Array, message: ArrayBuffer): { status: number; count: number } | null {
  if (message.byteLength !== TAG_BYTES + 5) return null
  const view = new DataView(message)
  const status = view.getUint8(TAG_BYTES + 4)
  if (status < REPORT.binaryFollows || status > REPORT.received) return null
  return tag.every((byte, at) => view.getUint8(at) === byte) ? { status, count: view.getUint32(TAG_BYTES) } : null
}
