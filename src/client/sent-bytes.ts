/** What a WebSocket adds to a message at most. A node counts these bytes too. */
const FRAME_HEAD_BYTES = 14

/**
 * Counts the bytes that a connection has sent, and that may still be on their way. A node's report of arriving bytes
 * holds off the client's timeouts (transfers.ts), so it counts only as far as such bytes exist.
 */
export class SentBytes {
  #sent = 0
  #arrived = 0

  /** Counts a message. Returns where it ends among the connection's bytes. */
  add(length: number): number {
    this.#sent += length + FRAME_HEAD_BYTES
    return this.#sent
  }

  /** The node has replied to the message that ends here, so it has all messages before that too. */
  confirm(end: number): void {
    this.#arrived = Math.max(this.#arrived, end)
  }

  /** Takes a report of `count` further bytes. Returns how many of them can be true. */
  claim(count: number): number {
    const possible = Math.min(count, this.#sent - this.#arrived)
    this.#arrived += possible
    return possible
  }
}
