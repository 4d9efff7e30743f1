/**
 * Makes the progress of large WebSocket messages visible to both sides, so that neither takes a slow link for a dead one.
 *
 * A ping that waits behind megabytes is answered too late. So output leaves in pieces with pings between them, and any
 * client's pongs show that it reads, however much the kernel or a proxy has buffered. A client that asks for it also
 * gets the reports of base/codec/transfers.ts.
 */
import type { Socket } from 'node:net'
import type { WebSocket } from 'ws'
import { encodeReport, PIECE_BYTES, REPORT } from '../../base/codec/transfers.ts'

/** A message that arrives within this time causes no report. */
const REPORT_EVERY_MS = 1000
/** Fewer bytes may be pongs that wait for the parser. */
const REPORT_BYTES_MIN = 1024

export class Transfers {
  private readonly ws: WebSocket
  private readonly socket: Socket
  private readonly ping: () => void
  private readonly send: (report: Uint8Array) => void
  /** Set if the client has asked for reports. */
  tag: Uint8Array | null = null
  #bytesSincePing = 0
  /** The message that is arriving: its last report or its start, and its bytes since then. */
  #incoming: { sinceMs: number; bytes: number; isReported: boolean } | null = null

  /** @param send sends a report, which counts against the connection's limits like other output */
  constructor(ws: WebSocket, socket: Socket, ping: () => void, send: (report: Uint8Array) => void) {
    this.ws = ws
    this.socket = socket
    this.ping = ping
    this.send = send
  }

  write(data: Uint8Array, binary: boolean, sent: () => void): void {
    const tag = data.length > PIECE_BYTES ? this.tag : null
    this.socket.cork()
    if (tag !== null) this.ws.send(encodeReport(tag, binary ? REPORT.binaryFollows : REPORT.textFollows, data.length))
    for (let at = 0, isLast = false; !isLast; at += PIECE_BYTES) {
      const piece = data.subarray(at, at + PIECE_BYTES)
      isLast = at + PIECE_BYTES >= data.length
      this.#bytesSincePing += piece.length
      if (this.#bytesSincePing > PIECE_BYTES) {
        this.#bytesSincePing = piece.length
        this.ping()
      }
      // Without reports, the pieces are the fragments of one message.
      this.ws.send(piece, tag === null ? { binary, fin: isLast } : { binary: true }, isLast ? sent : undefined)
    }
    this.socket.uncork()
  }

  /** These bytes were read, and have left a message incomplete. */
  receiving(bytes: number): void {
    if (this.tag === null) return
    const nowMs = performance.now()
    this.#incoming ??= { sinceMs: nowMs, bytes: 0, isReported: false }
    this.#incoming.bytes += bytes
    if (nowMs - this.#incoming.sinceMs < REPORT_EVERY_MS || this.#incoming.bytes < REPORT_BYTES_MIN) return
    this.send(encodeReport(this.tag, REPORT.receiving, this.#incoming.bytes))
    this.#incoming = { sinceMs: nowMs, bytes: 0, isReported: true }
  }

  received(): void {
    if (this.tag !== null && this.#incoming?.isReported) this.send(encodeReport(this.tag, REPORT.received, 0))
    this.#incoming = null
  }
}
