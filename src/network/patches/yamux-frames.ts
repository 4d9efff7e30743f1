/**
 * Replaces the frame decoder of the stream multiplexer yamux, so that a peer cannot exhaust this node's memory or time.
 *
 * Fault: the decoder of @libp2p/yamux keeps each piece of a frame apart, together with the whole chunk around it.
 * Repair: `Splitter` replaces the decoder. It too aborts the connection at a frame beyond the largest window.
 *
 * Fault: it bounds only the streams that are open. A peer who resets each one at once opens 170,000 in one turn of the event
 * loop, which takes half a minute. Pings have no bound either.
 * Repair: more than `OPENINGS_PER_TURN` of both abort the connection.
 *
 * Test: yamux.test.ts.
 */

import type { StreamMuxer } from '@libp2p/interface'
import { internalsOf } from '../../base/util/internals.ts'
import { type Chunk, flatten } from '../wire/chunks.ts'
import { type Framing, Splitter } from '../wire/splitter.ts'

const LIBRARY = '@libp2p/yamux'
const HEADER_BYTES = 12
const VERSION = 0
const TYPE_DATA = 0
/** The flag SYN, which opens a stream or asks for a pong. */
const FLAG_OPEN = 1
/** A peer may have 400 streams open, and opens more only after an answer or a timeout. */
const OPENINGS_PER_TURN = 1024
const MAX_WINDOW_BYTES = 16 * 1024 * 1024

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

export function boundFrames(muxer: StreamMuxer): void {
  const demuxer = internalsOf<Demuxer>(LIBRARY, muxer, ['onData', 'handleFrame'])
  let openings = 0
  const splitter = new Splitter(FRAMES, (bytes) => {
    const frame = parseFrame(bytes)
    if (frame.header.flag & FLAG_OPEN) {
      if (openings === 0) setImmediate(() => (openings = 0))
      if (++openings > OPENINGS_PER_TURN) throw new Error('the peer opens too many streams at once')
    }
    demuxer.handleFrame(frame)
  })
  // The library aborts the connection when this throws.
  demuxer.onData = (chunk) => splitter.push(flatten(chunk))
}
