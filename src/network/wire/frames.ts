/**
 * Reads and writes length-prefixed frames on libp2p streams, with size limits, deadlines and backpressure. All our
 * protocols use them. A frame is its length as a varint, a byte for its kind (message, end or error), and a body.
 *
 * The stream helpers of @libp2p/utils cannot be used, because they read without backpressure.
 */

import { once } from 'node:events'
import type { Stream, StreamCloseEvent, StreamMessageEvent } from '@libp2p/interface'
import { Uint8ArrayList } from 'uint8arraylist'
import { RequestError } from '../errors.ts'
import { encodeVarint } from './chunks.ts'
import { type Deadline, withDeadline } from './deadline.ts'

export const FRAME_MESSAGE = 0
export const FRAME_END = 1
export const FRAME_ERROR = 2

export interface Frame {
  kind: number
  body: Uint8Array
}

/** The stream is paused when more than this many bytes are buffered beyond the frame being read. */
const PAUSE_ABOVE_BYTES = 256 * 1024
/** After a pause, one yamux window of up to 16 MiB may still arrive. */
export const STREAM_BUFFER_BYTES = 20 * 1024 * 1024
const SEND_SLICE_BYTES = 256 * 1024
const MAX_LENGTH_BYTES = 5
/** The approximate memory overhead of each chunk. */
const PIECE_BYTES = 256
const MANY_PIECES = 1024

/** Reads frames with backpressure. */
export class FrameReader {
  readonly #stream: Stream
  readonly #onBytes: ((count: number) => void) | undefined
  #buffer = new Uint8ArrayList()
  #pieces = 0
  /** The length of the frame being read, once its prefix is consumed. */
  #length: number | null = null
  /** The signal that wakes this reader. A long-lived stream subscribes once, not for each frame. */
  #signal: AbortSignal | null = null
  #deadline: Deadline | null = null
  #failure: Error | null = null
  #wake: (() => void) | null = null

  constructor(stream: Stream, onBytes?: (count: number) => void) {
    this.#onBytes = onBytes
    this.#stream = stream
    stream.maxReadBufferLength = STREAM_BUFFER_BYTES
    stream.addEventListener('message', this.#onMessage)
    stream.addEventListener('close', this.#onClose)
    stream.addEventListener('remoteCloseWrite', this.#onRemoteEnd)
  }

  /** Bytes received and not yet read, here and in the stream. */
  get bufferedBytes(): number {
    return this.#buffer.byteLength + this.#stream.readBufferLength
  }

  /**
   * Returns the next frame, or null if the peer closed its side between two frames. Arriving bytes refresh the
   * deadline.
   *
   * Throws RequestError 'too-large' as soon as a length above `maxBytes` is read, 'closed' if the stream ends inside a
   * frame or is reset, and 'bad-response' for a malformed length. If the deadline aborts, its reason is thrown.
   */
  async read(maxBytes: number, deadline: Deadline): Promise<Frame | null> {
    // The frame's kind takes one more byte.
    const bytes = await this.readBytes(maxBytes + 1, deadline)
    if (bytes === null) return null
    if (bytes.byteLength === 0) throw new RequestError('bad-response', 'the peer sent an empty frame')
    return { kind: bytes[0] as number, body: bytes.subarray(1) }
  }

  /** Like `read`, for frames without a kind byte. */
  async readBytes(maxBytes: number, deadline: Deadline): Promise<Uint8Array | null> {
    const { signal } = deadline
    this.#deadline = deadline
    try {
      for (;;) {
        signal.throwIfAborted()
        const frame = this.#takeFrame(maxBytes)
        if (frame !== null) return frame
        if (this.#failure !== null) throw this.#failure
        if (this.#stream.readStatus === 'paused') resumeReading(this.#stream)
        else if (!this.#ended()) await this.#nextEvent(signal)
        else if (this.#length === null && this.#buffer.byteLength === 0) return null
        else
          throw new RequestError('closed', `the stream ended inside a ${this.#length === null ? 'length' : 'message'}`)
      }
    } finally {
      this.#deadline = null
    }
  }

  detach(): void {
    this.#stream.removeEventListener('message', this.#onMessage)
    this.#stream.removeEventListener('close', this.#onClose)
    this.#stream.removeEventListener('remoteCloseWrite', this.#onRemoteEnd)
  }

  /** Returns null while the frame is incomplete. */
  #takeFrame(maxBytes: number): Uint8Array | null {
    this.#length ??= this.#takeLength(maxBytes)
    if (this.#length === null || this.#buffer.byteLength < this.#length) return null
    // A copy lets the chunks go, which may be much larger than the frame.
    const frame = this.#buffer.slice(0, this.#length)
    this.#buffer.consume(this.#length)
    this.#length = null
    return frame
  }

  #takeLength(maxBytes: number): number | null {
    let length = 0
    for (let index = 0; index < MAX_LENGTH_BYTES; index++) {
      if (index === this.#buffer.byteLength) return null
      const byte = this.#buffer.get(index)
      length += (byte & 0x7f) * 2 ** (7 * index)
      if (byte >= 0x80) continue
      if (length > maxBytes) {
        throw new RequestError('too-large', `the peer sent a frame of ${length} bytes; ${maxBytes} are allowed`)
      }
      this.#buffer.consume(index + 1)
      return length
    }
    throw new RequestError('bad-response', 'the peer sent a length that is not a varint')
  }

  #nextEvent(signal: AbortSignal): Promise<void> {
    if (this.#signal !== signal) signal.addEventListener('abort', () => this.#wake?.(), { once: true })
    this.#signal = signal
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  #ended(): boolean {
    const { remoteWriteStatus, readBufferLength, status } = this.#stream
    return (remoteWriteStatus === 'closed' || status !== 'open') && readBufferLength === 0
  }

  readonly #onMessage = ({ data: chunk }: StreamMessageEvent): void => {
    this.#buffer.append(chunk)
    // Merge many tiny chunks, because a peer that sends one byte at a time would otherwise multiply the memory used.
    if (++this.#pieces > MANY_PIECES && this.#pieces * PIECE_BYTES > this.#buffer.byteLength) {
      this.#buffer = new Uint8ArrayList(this.#buffer.slice())
      this.#pieces = 0
    }
    this.#deadline?.refresh()
    this.#onBytes?.(chunk.byteLength)
    if (this.#shouldPause()) this.#stream.pause()
    this.#wake?.()
  }

  #shouldPause(): boolean {
    return this.#buffer.byteLength > (this.#length ?? 0) + PAUSE_ABOVE_BYTES && this.#stream.readStatus === 'readable'
  }

  readonly #onClose = (event: StreamCloseEvent): void => {
    if (event.error !== undefined) this.#failure = new RequestError('closed', 'the peer reset the stream', event.error)
    this.#wake?.()
  }

  // Data may follow in the same frame as the end, hence one turn later.
  readonly #onRemoteEnd = (): void => queueMicrotask(() => this.#wake?.())
}

/** Buffered data stays readable after the connection has ended. Only the window update fails then, which is ignored. */
export function resumeReading(stream: Stream): void {
  try {
    stream.resume()
  } catch (error) {
    if (stream.status === 'open') throw error
  }
}

async function waitWritable(stream: Stream, signal: AbortSignal): Promise<void> {
  while (stream.writableNeedsDrain) await stream.onDrain({ signal })
}

/**
 * Sends one frame, and waits until the peer has read all but one flow-control window of it. Progress refreshes the
 * deadline. Throws RequestError 'closed', or the deadline's reason.
 */
export async function writeFrame(stream: Stream, kind: number, body: Uint8Array, deadline: Deadline): Promise<void> {
  const { signal } = deadline
  signal.throwIfAborted()
  try {
    const header = Uint8Array.of(...encodeVarint(body.byteLength + 1), kind)
    const first = body.subarray(0, SEND_SLICE_BYTES)
    stream.send(new Uint8ArrayList(header, first))
    await waitWritable(stream, signal)
    for (let offset = first.byteLength; offset < body.byteLength; offset += SEND_SLICE_BYTES) {
      stream.send(body.subarray(offset, offset + SEND_SLICE_BYTES))
      await waitWritable(stream, signal)
      deadline.refresh()
    }
  } catch (error) {
    if (error instanceof RequestError || signal.aborted) throw error
    throw new RequestError('closed', 'the stream is closed', error)
  }
}

/** The most is a round trip of the slowest link, with a lost packet. */
const CLOSE_WAIT_MS = { least: 2000, most: 10_000 }
const CLOSE_ROUND_TRIPS = 4

/** A young stream shows a quick link, or a request that has come in one piece with its end. */
function closeWaitOf({ timeline }: Stream): number {
  const ageMs = Math.max(0, Date.now() - timeline.open)
  return Math.min(CLOSE_WAIT_MS.least + CLOSE_ROUND_TRIPS * ageMs, CLOSE_WAIT_MS.most)
}

/**
 * Closes our side of the stream, waits briefly for the peer to close its side, and otherwise aborts it. A half-closed
 * stream would count towards the 64 that libp2p allows for each protocol.
 */
export async function finishStream(stream: Stream): Promise<void> {
  try {
    await withDeadline(closeWaitOf(stream), undefined, async (signal) => {
      await stream.close({ signal })
      if (stream.status !== 'open' || stream.remoteWriteStatus === 'closed') return
      await once(stream, 'close', { signal })
    })
  } catch {
    stream.abort(new Error('the peer did not end the stream'))
  }
}
