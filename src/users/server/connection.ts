/**
 * One user's WebSocket, below the wire protocol. It bounds the memory and time that a slow, dead or hostile client can
 * take: it counts unsent output and incomplete messages, rate-limits pings, and closes a silent connection.
 *
 * Backpressure works by not reading, so that TCP slows the sender down. Reading resumes only when none of these four
 * independent reasons applies:
 * - `hold`: the user's input queue is too long. It lasts until `release`.
 * - `rest`: the user has exceeded a rate limit. It lasts for a given time.
 * - `holdForBatch`: small inputs are left in the socket, to be read together after the current ledger.
 * - The client has sent too many pings.
 *
 * The first two also stop the parser of the ws library, because one read may contain thousands of messages. A closing
 * connection is always read, so that the client's close frame arrives.
 */
import { setMaxListeners } from 'node:events'
import type { Socket } from 'node:net'
import { WebSocket } from 'ws'
import type { PublicKey, UserProof } from '../../base/model/index.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import type { UserLimits } from '../../config/user-limits.ts'
import { CloseCode } from './close-codes.ts'
import { Transfers } from './transfers.ts'
import { closeCodeOf, type Receiver, type UserWebSocket, unfinishedBytesOf } from './web-socket.ts'

/** Limits pings and unsolicited pongs. An excess pauses reading, for a time that grows with the excess. */
const PINGS_PER_MINUTE = 120
const PING_PAUSE_MS = { min: 1000, max: 10_000 }
/** A WebSocket close reason holds 123 bytes. */
const REASON_BYTES = 123
/** What may arrive in one read together with the last handshake message. */
const READ_AHEAD_BYTES = 65_536
/** An incomplete message must progress at this rate, which even the slowest links reach. */
const LEAST_BYTES_PER_SECOND = 256

export interface ConnectionEvents {
  message(data: Buffer, binary: boolean): void
  /** Reports a change of `heldBytes`. */
  buffered(change: number): void
  closing(): void
  closed(): void
}

/** `UserServer` creates one for each upgraded socket. */
export class Connection {
  readonly address: string
  readonly #ws: UserWebSocket
  readonly #receiver: Receiver
  readonly #limits: UserLimits
  readonly #events: ConnectionEvents
  readonly #pings: TokenBucket
  readonly #transfers: Transfers
  #bufferedBytes = 0
  /** The size of a buffered message that alone exceeds the limit. It does not count against later messages. */
  #largeBytes = 0
  /** The memory that an incomplete message takes. */
  #unfinishedBytes = 0
  /** True if a message was incomplete at the last liveness check, and still is. */
  #isUnfinished = false
  /** True if a message was delivered since the last liveness check. Its bytes may have been read long before. */
  #hadMessage = false
  readonly #socket: Socket
  #bytesReadBefore = 0
  /** True if output was buffered at the last liveness check. */
  #hadBacklog = false
  #flushed = false
  #silentChecks = 0
  #isClosing = false
  #isHeld = false
  #isHeldForBatch = false
  #restTimer: NodeJS.Timeout | undefined
  #restEndMs = 0
  #closing: AbortController | null = null
  /** Resumes parsing the bytes that were read before the hold. */
  #readRest: (() => void) | null = null
  readonly #pinger: NodeJS.Timeout
  /** The number of this node's pings that have no pong yet. */
  #pinged = 0
  /** Set while excess pings pause reading. Holds the last ping's data and the number of excess pings. */
  #pingPause: { timer: NodeJS.Timeout; data: Buffer | null; count: number } | null = null

  /** Null until the challenge is answered. */
  user: PublicKey | null = null
  proof: UserProof | null = null
  /** Inputs received so far. */
  inputs = 0
  /** The code with which this side closed; null while it did not. */
  closeCode: number | null = null

  constructor(
    ws: UserWebSocket,
    address: string,
    socket: Socket,
    limits: UserLimits,
    now: () => number,
    events: ConnectionEvents
  ) {
    this.#ws = ws
    this.address = address
    this.#socket = socket
    this.#limits = limits
    this.#events = events
    this.#pings = TokenBucket.perMinute(PINGS_PER_MINUTE, now)
    this.#transfers = new Transfers(
      ws,
      socket,
      () => this.#ping(),
      (report) => this.send(report, true)
    )
    // Each connection has its own timer, because ten thousand simultaneous pings would stall the node.
    this.#pinger = setInterval(() => this.#checkAlive(), limits.pingMs)
    ws.messageBytes = limits.messageBytes
    this.#receiver = ws.receiver
    this.#stopWhileHeld(this.#receiver)
    socket.once('close', () => this.#updateReading())
    // The library's own listener runs first, so its buffers are up to date here.
    socket.on('data', ({ length }) => {
      this.#countUnfinished()
      if (this.#unfinishedBytes > 0) this.#transfers.receiving(length)
    })
    ws.on('message', (data, binary) => {
      this.#isUnfinished = false
      this.#hadMessage = true
      this.#transfers.received()
      this.#receiver._allowSynchronousEvents = false
      this.#countUnfinished()
      // Messages are delivered one per turn of the event loop, so the connection may have closed in the meantime.
      if (!this.#isClosing) events.message(data as Buffer, binary)
    })
    ws.on('ping', (data) => this.#countPing(data))
    ws.on('pong', () => {
      if (this.#pinged > 0) this.#pinged--
      else this.#countPing(null)
    })
    // The library closes the connection itself after an error, with a code.
    ws.on('error', (error: NodeJS.ErrnoException) => {
      this.closeCode ??= closeCodeOf(error)
      this.#startClosing()
    })
    ws.on('close', () => this.#finish())
  }

  get isClosing(): boolean {
    return this.#isClosing || this.#ws.readyState !== WebSocket.OPEN
  }

  /** Aborted when the connection begins to close. It is made on demand, because most connections need none. */
  get signal(): AbortSignal {
    if (this.#closing === null) {
      this.#closing = new AbortController()
      // Each unanswered read listens, which Node.js would report as a leak.
      setMaxListeners(0, this.#closing.signal)
      if (this.#isClosing) this.#closing.abort()
    }
    return this.#closing.signal
  }

  /** Unsent bytes, plus the memory of an incomplete message. */
  get heldBytes(): number {
    return this.#bufferedBytes + this.#unfinishedBytes
  }

  /**
   * Sends one message. Returns false if the connection is closed, or is closed now because the client reads too slowly.
   */
  send(data: Uint8Array, binary: boolean, sent?: () => void): boolean {
    if (this.isClosing) return false
    const size = data.length
    const isTooMuch = this.#bufferedBytes - this.#largeBytes + size > this.#limits.bufferedBytes
    if (isTooMuch && this.#bufferedBytes > 0) {
      this.close(CloseCode.slowReader, `more than ${this.#limits.bufferedBytes} bytes wait to be read`)
      return false
    }
    if (isTooMuch) this.#largeBytes = size
    this.#addBuffered(size)
    this.#transfers.write(data, binary, () => {
      if (isTooMuch) this.#largeBytes = 0
      this.#flushed = true
      this.#addBuffered(-Math.min(size, this.#bufferedBytes))
      sent?.()
    })
    return true
  }

  reportTransfers(tag: Uint8Array): void {
    this.#transfers.tag = tag
  }

  /** Closes with a code and a reason of at most 123 bytes. */
  close(code: CloseCode | number, reason: string): void {
    if (this.isClosing) return
    this.closeCode = code
    this.#startClosing()
    this.#ws.close(code, Buffer.from(reason).subarray(0, REASON_BYTES))
  }

  /** Pauses reading, so that TCP backpressure slows the user down. */
  hold(): void {
    this.#isHeld = true
    this.#receiver._allowSynchronousEvents = false
    this.#updateReading()
  }

  release(): void {
    if (!this.#isHeld) return
    this.#isHeld = false
    this.#updateReading()
  }

  /** Pauses reading for a time, whatever `hold` and `release` do meanwhile. Of two pauses, the later end counts. */
  rest(ms: number): void {
    const endMs = performance.now() + ms
    if (this.isClosing || (this.#restTimer !== undefined && endMs <= this.#restEndMs)) return
    this.#restEndMs = endMs
    clearTimeout(this.#restTimer)
    this.#restTimer = setTimeout(() => {
      this.#restTimer = undefined
      this.#updateReading()
    }, ms)
    this.#updateReading()
  }

  /** Pauses or resumes the socket alone. Messages that were read already still arrive. */
  holdForBatch(isOn: boolean): void {
    this.#isHeldForBatch = isOn
    this.#updateSocket()
  }

  /** Lets the next message follow in this turn of the event loop, unless reading is paused. */
  hurry(): void {
    this.#receiver._allowSynchronousEvents = !this.#isStopped
  }

  get #isStopped(): boolean {
    return this.#isHeld || this.#restTimer !== undefined
  }

  get #shouldRead(): boolean {
    // A closing connection must still read the client's close frame.
    return this.isClosing || (!this.#isStopped && this.#pingPause === null)
  }

  /** Makes a hold stop the parser too, since one read may contain thousands of small messages. */
  #stopWhileHeld(receiver: Receiver): void {
    const { startLoop } = receiver
    receiver.startLoop = (done) => {
      const goOn = (): void => {
        startLoop.call(receiver, done)
        // The parser may run long after the read, and the fragments that it makes take more memory than the read.
        this.#countUnfinished()
      }
      if (this.#isStopped && !this.isClosing) this.#readRest = goOn
      else goOn()
    }
  }

  #updateReading(): void {
    if (!this.#isStopped || this.isClosing) {
      const readRest = this.#readRest
      this.#readRest = null
      readRest?.()
    }
    if (this.#updateSocket()) this.#silentChecks = 0
  }

  /** Returns true if it has paused or resumed the socket. */
  #updateSocket(): boolean {
    const isPaused = !this.#shouldRead || (this.#isHeldForBatch && !this.isClosing)
    if (this.#ws.isPaused === isPaused) return false
    if (isPaused) this.#ws.pause()
    else this.#ws.resume()
    return true
  }

  /** Destroys the socket immediately, without a closing handshake. */
  terminate(): void {
    this.#ws.terminate()
  }

  /** Sends a ping, or closes a connection that was silent for two checks. */
  #checkAlive(): void {
    if (this.isClosing) return
    if (!this.#shouldRead) {
      // A paused socket does not report its end. Writing to it reveals a client that is gone.
      this.#ping()
      return
    }
    const { bytesRead } = this.#socket
    const newBytes = bytesRead - this.#bytesReadBefore
    const isStuck = this.#isUnfinished && newBytes < (LEAST_BYTES_PER_SECOND * this.#limits.pingMs) / 1000
    // The kernel accepts writes for a dead peer too, so a write is a sign of life only if it has drained a backlog.
    const heard = !isStuck && (newBytes > 0 || this.#hadMessage || (this.#hadBacklog && this.#flushed))
    this.#hadMessage = false
    this.#bytesReadBefore = bytesRead
    this.#countUnfinished()
    this.#isUnfinished = this.#unfinishedBytes > 0
    this.#hadBacklog = this.#bufferedBytes > 0
    this.#flushed = false
    this.#silentChecks = heard ? 0 : this.#silentChecks + 1
    if (this.#silentChecks < 2) this.#ping()
    else if (!isStuck) this.close(CloseCode.noAnswer, 'no answer to pings')
    else this.close(CloseCode.noAnswer, `a message came with less than ${LEAST_BYTES_PER_SECOND} bytes a second`)
  }

  #ping(): void {
    this.#pinged++
    this.#ws.ping()
  }

  /**
   * Excess pings pause the connection instead of closing it, because a reconnect costs more than the pings.
   *
   * @param data the payload of a ping, or null for an unsolicited pong
   */
  #countPing(data: Buffer | null): void {
    if (this.isClosing) return
    if (this.#pingPause !== null) {
      this.#pingPause.data = data ?? this.#pingPause.data
      this.#pingPause.count++
    } else if (this.#pings.take()) {
      if (data !== null) this.#ws.pong(data)
    } else {
      this.#pingPause = { timer: setTimeout(() => this.#extendPingPause(), PING_PAUSE_MS.min), data, count: 1 }
      this.#updateReading()
    }
  }

  /** By now, all pings that were read before the pause have been counted. */
  #extendPingPause(): void {
    if (this.#pingPause === null) return
    const restMs = Math.min((this.#pingPause.count * 60_000) / PINGS_PER_MINUTE, PING_PAUSE_MS.max) - PING_PAUSE_MS.min
    this.#pingPause.timer = setTimeout(() => this.#endPingPause(), Math.max(0, restMs))
  }

  /** Answering only the last ping is enough (RFC 6455, 5.5.3). */
  #endPingPause(): void {
    const data = this.#pingPause?.data ?? null
    if (data !== null) this.#ws.pong(data)
    this.#pingPause = null
    this.#updateReading()
  }

  #countUnfinished(): void {
    const bytes = unfinishedBytesOf(this.#receiver)
    const change = bytes - this.#unfinishedBytes
    // The pongs of a client that reads up to its close frame must not get it evicted before it has that frame.
    if (change === 0 || (change > 0 && this.#isClosing && bytes <= READ_AHEAD_BYTES)) return
    this.#unfinishedBytes = bytes
    this.#events.buffered(change)
  }

  #addBuffered(change: number): void {
    if (change === 0) return
    this.#bufferedBytes += change
    this.#events.buffered(change)
  }

  #startClosing(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    clearInterval(this.#pinger)
    clearTimeout(this.#restTimer)
    clearTimeout(this.#pingPause?.timer)
    this.#updateReading()
    this.#events.closing()
    this.#closing?.abort()
  }

  #finish(): void {
    this.#startClosing()
    this.#addBuffered(-this.#bufferedBytes)
    this.#events.buffered(-this.#unfinishedBytes)
    this.#events.closed()
  }
}

/**
 * Calls `tooMuch` if more than one handshake message and one read arrive before authentication. A stranger could
 * otherwise make the node buffer a whole input. Returns a function that stops counting.
 */
export function limitHandshakeBytes(
  socket: NodeJS.ReadableStream,
  handshakeBytes: number,
  tooMuch: () => void
): () => void {
  let received = 0
  const count = (chunk: Buffer | string): void => {
    received += chunk.length
    if (received > handshakeBytes + READ_AHEAD_BYTES) {
      stop()
      tooMuch()
    }
  }
  const stop = (): void => void socket.removeListener('data', count)
  socket.on('data', count)
  return stop
}
