/**
 * Fault: a small message passes a dozen lists and two events in @libp2p/yamux, which costs more than its encryption.
 * Repair: a whole frame that need not wait skips the buffers.
 *
 * Fault: the decoder buffers a frame of up to 4 GiB, and takes quadratic time for a frame in many pieces.
 * Repair: `Splitter` replaces the decoder, and a frame beyond the largest window aborts the connection.
 *
 * Test: yamux.test.ts.
 */
import type { MessageStream, Stream, StreamMuxer } from '@libp2p/interface'
import { internalsOf } from '../../base/internals.js'
import { toError } from '../../base/thrown.js'
import { type Chunk, flatten } from '../wire/chunks.js'
import { type Framing, Splitter } from '../wire/splitter.js'
import { readDirectly } from './direct-read.js'

const LIBRARY = '@libp2p/yamux'
const HEADER_BYTES = 12
const VERSION = 0
const TYPE_DATA = 0
const MAX_WINDOW_BYTES = 16 * 1024 * 1024
/** The library splits larger messages, so that other streams get their turn. */
const SMALL_BYTES = 16 * 1024

interface Header {
  type: number
  flag: number
  streamID: number
  length: number
}

interface Demuxer {
  onData(chunk: Chunk): void
  handleFrame(frame: { header: Header; data: Chunk }): void
}

interface Sender extends Stream {
  streamId: number
  sendWindowCapacity: number
  sendingData: boolean
  getSendFlags(): number
}

const SENDER_NAMES = ['streamId', 'sendWindowCapacity', 'sendingData', 'getSendFlags'] as const

function readUint(bytes: Uint8Array, start: number, end: number): number {
  let value = 0
  for (let at = start; at < end; at++) value = value * 0x100 + (bytes[at] as number)
  return value
}

const FRAMES: Framing = {
  headerBytes: HEADER_BYTES,
  sizeOf(bytes, at) {
    if (bytes[at] !== VERSION) throw new Error('a yamux frame has an unknown version')
    const length = bytes[at + 1] === TYPE_DATA ? readUint(bytes, at + 8, at + HEADER_BYTES) : 0
    if (length > MAX_WINDOW_BYTES) throw new Error('a yamux frame exceeds every window')
    return HEADER_BYTES + length
  }
}

function parseFrame(frame: Uint8Array): { header: Header; data: Uint8Array } {
  const header = {
    type: frame[1] as number,
    flag: readUint(frame, 2, 4),
    streamID: readUint(frame, 4, 8),
    length: readUint(frame, 8, HEADER_BYTES)
  }
  const data = frame.subarray(HEADER_BYTES)
  // Budgets count unread bytes, so a few of them must not keep a large chunk alive.
  return { header, data: frame.buffer.byteLength > 4 * frame.length ? new Uint8Array(data) : data }
}

export function readFramesDirectly(muxer: StreamMuxer, connection: MessageStream): void {
  const demuxer = internalsOf<Demuxer>(LIBRARY, muxer, ['onData', 'handleFrame'])
  const splitter = new Splitter(FRAMES, (frame) => demuxer.handleFrame(parseFrame(frame)))
  demuxer.onData = (chunk) => {
    try {
      splitter.push(flatten(chunk))
    } catch (error) {
      try {
        muxer.abort(toError(error))
      } catch {
        // The connection may be too broken to carry the reason.
      }
      connection.abort(toError(error))
    }
  }
  readDirectly(connection, demuxer.onData)
}

function encodeDataFrame(flags: number, streamId: number, data: Uint8Array): Uint8Array {
  const frame = Buffer.allocUnsafe(HEADER_BYTES + data.length)
  // The version and the type are both zero.
  frame.writeUInt32BE(flags, 0)
  frame.writeUInt32BE(streamId, 4)
  frame.writeUInt32BE(data.length, 8)
  frame.set(data, HEADER_BYTES)
  return frame
}

export function sendFramesDirectly(yamuxStream: object, muxer: { send(frame: Chunk): boolean }): void {
  const stream = internalsOf<Sender>(LIBRARY, yamuxStream, SENDER_NAMES)
  const enqueue = stream.send.bind(stream)
  stream.send = (data) => {
    const length = data.byteLength
    const isIdle = stream.writeBufferLength === 0 && !stream.writableNeedsDrain && !stream.sendingData
    const fits = length > 0 && length <= SMALL_BYTES && length < stream.sendWindowCapacity
    if (!isIdle || !fits || stream.writeStatus !== 'writable') return enqueue(data)
    stream.sendWindowCapacity -= length
    // Under backpressure the muxer itself tells all its streams to wait.
    return muxer.send(encodeDataFrame(stream.getSendFlags(), stream.streamId, flatten(data)))
  }
}
