/**
 * Opens a stream on which a request can leave together with the name of its protocol.
 *
 * Fault: libp2p returns a new stream only when the peer has confirmed its protocol, so a request takes two round trips.
 * Repair: the stream comes straight from the multiplexer, and the confirmation is read ahead of the answer. The bytes are
 * those of ordinary multistream-select, so the peer needs no change.
 * Test: round-trips.test.ts.
 *
 * A peer that lacks the protocol says so, and takes the request's frame for the name of another one. That selects
 * nothing, because a frame begins with its kind, and a name with a slash.
 */

import type { Connection, Stream, StreamMuxer } from '@libp2p/interface'
import { internalsOf } from '../../base/util/internals.ts'
import { RequestError } from '../errors.ts'
import { encodeVarint } from '../wire/chunks.ts'
import type { Deadline } from '../wire/deadline.ts'
import { FrameReader } from '../wire/frames.ts'

const MULTISTREAM = '/multistream/1.0.0'
const MAX_LINE_BYTES = 1024

export class OptimisticStream {
  readonly stream: Stream
  /** Reads the answer, once `confirm` has resolved. */
  readonly reader: FrameReader
  /** The peer confirms the protocol by repeating these. */
  readonly #lines: Buffer[]

  /** @param onBytes counts the answer's bytes as they arrive, without those of the confirmation */
  static async open(
    connection: Connection,
    protocol: string,
    signal: AbortSignal,
    onBytes: (count: number) => void
  ): Promise<OptimisticStream> {
    signal.throwIfAborted()
    if (connection.status !== 'open') throw new RequestError('closed', `the connection is ${connection.status}`)
    const { muxer } = internalsOf<{ muxer: StreamMuxer }>('libp2p', connection, ['muxer'])
    return new OptimisticStream(await muxer.createStream({ protocol, signal }), protocol, onBytes)
  }

  private constructor(stream: Stream, protocol: string, onBytes: (count: number) => void) {
    this.stream = stream
    // libp2p lets a multiplexer name the protocol itself, and then negotiates nothing.
    this.#lines = stream.protocol === '' ? [MULTISTREAM, protocol].map((line) => Buffer.from(`${line}\n`)) : []
    stream.protocol = protocol
    const offer = Buffer.concat(this.#lines.flatMap((line) => [Uint8Array.from(encodeVarint(line.length)), line]))
    let answerBytes = -offer.length
    this.reader = new FrameReader(stream, (count) => {
      answerBytes += count
      if (answerBytes > 0) onBytes(Math.min(count, answerBytes))
    })
    stream.send(offer)
  }

  /** Waits until the peer has accepted the protocol. Throws RequestError, or the deadline's reason. */
  async confirm(deadline: Deadline): Promise<void> {
    for (const line of this.#lines) {
      const reply = await this.reader.readBytes(MAX_LINE_BYTES, deadline)
      if (reply === null) throw new RequestError('closed', 'the peer ended the stream before it accepted the protocol')
      if (!line.equals(reply)) throw new RequestError('unsupported', `the peer does not serve ${this.stream.protocol}`)
    }
  }
}
