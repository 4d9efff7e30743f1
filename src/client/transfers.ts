/**
 * Follows the large messages of a client's connections through the node's reports (base/codec/transfers.ts). It joins
 * their pieces, and measures the time for which they were moving. The client's own timeouts do not count that time,
 * because every answer waits behind such a message.
 *
 * Only bytes earn time, so a node that stalls or trickles is given up.
 */

import { decodeReport, PIECE_BYTES, REPORT } from '../base/codec/transfers.ts'
import { setExtensibleTimeout, TimeCredit } from '../base/util/rates/pace.ts'
import type { SentBytes } from './sent-bytes.ts'
import { EXTENSION_MIN_MS } from './waiting.ts'

/** The largest message that a client takes. */
export const OUTPUT_BYTES_MAX = 256 * 1024 * 1024
/** The longest gap in a transfer. TCP needs that long to repair repeated losses on the slowest link. */
const GAP_MAX_MS = 30_000
/** A node could send for ever. The largest answer of a default network takes less than this on the slowest link. */
const EXCUSED_MAX_MS = 3_600_000

/** The node has broken the rules for pieces, and nothing more can be read from its connection. */
export const MALFORMED = Symbol('malformed')

interface Incoming {
  isText: boolean
  length: number
  pieces: ArrayBuffer[]
}

export class Transfers {
  #incoming: Incoming | null = null
  readonly #down = new TimeCredit(GAP_MAX_MS)
  readonly #up = new TimeCredit(GAP_MAX_MS)
  #movingMs = 0
  #countedMs = 0

  /** Returns a function that tells for how long large messages have been moving since now. */
  stopwatch(maxMs = EXCUSED_MAX_MS): () => number {
    const startMs = this.#count()
    return () => Math.min(this.#count() - startMs, maxMs)
  }

  /** Starts a timer that stands still while a large message moves. Returns a function that cancels it. */
  setTimeout(expire: () => void, delayMs: number, excusedMaxMs?: number): () => void {
    const movedMs = this.stopwatch(excusedMaxMs)
    let grantedMs = 0
    return setExtensibleTimeout(expire, delayMs, () => {
      const leftMs = movedMs() - grantedMs
      grantedMs += leftMs
      return leftMs > 0 ? Math.max(leftMs, EXTENSION_MIN_MS) : 0
    })
  }

  /** Takes what the socket has received. Returns a whole message, null if there is none yet, or MALFORMED. */
  take(data: unknown, tag: Uint8Array, sent: SentBytes): unknown {
    if (this.#incoming !== null) return this.#takePiece(this.#incoming, data)
    const report = data instanceof ArrayBuffer ? decodeReport(tag, data) : null
    if (report === null) return data
    const { status, count } = report
    if (status === REPORT.receiving) this.#earn(this.#up, sent.claim(count))
    else if (status === REPORT.received) this.#end(this.#up)
    else if (count <= PIECE_BYTES || count > OUTPUT_BYTES_MAX) return MALFORMED
    else {
      this.#incoming = { isText: status === REPORT.textFollows, length: count, pieces: [] }
      this.#earn(this.#down, PIECE_BYTES)
    }
    return null
  }

  /** The connection has ended. */
  reset(): void {
    this.#incoming = null
    this.#end(this.#down)
    this.#end(this.#up)
  }

  #takePiece({ isText, length, pieces }: Incoming, data: unknown): unknown {
    const left = length - pieces.length * PIECE_BYTES
    if (!(data instanceof ArrayBuffer) || data.byteLength !== Math.min(left, PIECE_BYTES)) return MALFORMED
    pieces.push(data)
    this.#earn(this.#down, data.byteLength)
    if (left > PIECE_BYTES) return null
    this.#incoming = null
    this.#end(this.#down)
    const whole = new Uint8Array(length)
    for (const [at, piece] of pieces.entries()) whole.set(new Uint8Array(piece), at * PIECE_BYTES)
    return isText ? new TextDecoder('utf-8', { ignoreBOM: true }).decode(whole) : whole.buffer
  }

  #earn(credit: TimeCredit, bytes: number): void {
    this.#count()
    credit.earn(bytes, this.#countedMs)
  }

  #end(credit: TimeCredit): void {
    this.#count()
    credit.untilMs = Number.NEGATIVE_INFINITY
  }

  #count(): number {
    const nowMs = performance.now()
    const untilMs = Math.min(nowMs, Math.max(this.#down.untilMs, this.#up.untilMs))
    this.#movingMs += Math.max(0, untilMs - this.#countedMs)
    this.#countedMs = nowMs
    return this.#movingMs
  }
}
