/**
 * Adds backpressure to libp2p's circuit relay server, which pipes a source stream and a destination stream together
 * ("joins" them) for two peers that cannot connect directly.
 *
 * Fault: libp2p's relay buffers all that one side sends, however slowly the other reads. Two peers can fill its memory.
 * Repair: the sender is paused, and streams that are never joined are bounded and closed.
 * Test: stock-relay.test.ts, relay-backpressure.test.ts.
 */

import type { Connection, Stream, StreamMessageEvent } from '@libp2p/interface'
import { messageStreamToDuplex } from '@libp2p/utils'
import { internalsOf } from '../../base/util/internals.ts'
import { finishStream, resumeReading, STREAM_BUFFER_BYTES } from '../wire/frames.ts'

/** A side is paused when this many of its bytes wait for the other side. */
const HELD_MAX_BYTES = 512 * 1024
/** Before it is joined, a side sends only a request or a response, and the start of a handshake. */
const UNJOINED_MAX_BYTES = 4096

interface Flow {
  stream: Stream
  heldBytes: number
}

type NewStream = Pick<Connection, 'newStream' | 'remotePeer'>

/** The private members of libp2p's relay server that this repair uses. */
interface RelayServer {
  onHop(stream: Stream, connection: Connection): Promise<void>
  handleConnect(init: { stream: { unwrap(): Stream } }, options: object): Promise<void>
  stopHop(init: { connection: NewStream }, options: object): Promise<Stream | undefined>
}

/** The relay then reads no faster than it can send on, and ends the streams that it has not joined. */
export function addBackpressure<T extends object>(relay: T): T {
  const server = internalsOf<T & RelayServer>('@libp2p/circuit-relay-v2', relay, ['onHop', 'handleConnect', 'stopHop'])
  const onHop = server.onHop.bind(server)
  const handleConnect = server.handleConnect.bind(server)
  const stopHop = server.stopHop.bind(server)
  /** The source of each chunk in transit. */
  const origins = new WeakMap<object, Flow>()
  const unjoined = new Unjoined()
  /** The destination stream of each request. libp2p creates an options object for each request, which is the key. */
  const targets = new WeakMap<object, Stream>()
  server.onHop = async (stream, connection) => {
    unjoined.add(stream)
    try {
      await onHop(stream, connection)
    } finally {
      await unjoined.end(stream)
    }
  }
  server.handleConnect = async (init, options) => {
    const { stream } = init
    const unwrap = stream.unwrap.bind(stream)
    // Called when the two sides are joined.
    stream.unwrap = () => {
      const source = unwrap()
      unjoined.remove(source)
      unjoined.remove(targets.get(options))
      return readOnce(watch(source, origins))
    }
    try {
      await handleConnect(init, options)
    } finally {
      void unjoined.end(targets.get(options))
    }
  }
  server.stopHop = async (init, options) => {
    const { connection } = init
    const newStream: Connection['newStream'] = async (...request) => {
      const stream = await connection.newStream(...request)
      unjoined.add(stream)
      targets.set(options, stream)
      return stream
    }
    const stream = await stopHop({ ...init, connection: { remotePeer: connection.remotePeer, newStream } }, options)
    return stream === undefined ? undefined : watch(stream, origins)
  }
  return relay
}

/** Streams that the relay has not joined. libp2p would leave them open after a refusal. */
class Unjoined {
  readonly #listeners = new Map<Stream, (event: StreamMessageEvent) => void>()

  add(stream: Stream): void {
    let bytes = 0
    const onMessage = ({ data }: StreamMessageEvent): void => {
      bytes += data.byteLength
      if (bytes > UNJOINED_MAX_BYTES) stream.abort(new Error('too much has come before the relay had an answer'))
    }
    this.#listeners.set(stream, onMessage)
    stream.addEventListener('message', onMessage)
  }

  remove(stream: Stream | undefined): void {
    if (stream === undefined) return
    const onMessage = this.#listeners.get(stream)
    if (onMessage !== undefined) stream.removeEventListener('message', onMessage)
    this.#listeners.delete(stream)
  }

  async end(stream: Stream | undefined): Promise<void> {
    if (stream === undefined || !this.#listeners.has(stream)) return
    await finishStream(stream)
    this.remove(stream)
  }
}

/**
 * libp2p's relay wraps this side twice, for reading and for writing. The second wrapper would buffer every byte for
 * ever.
 */
function readOnce(stream: Stream): Stream {
  const sides = messageStreamToDuplex(stream)
  return { ...sides, abort: (error: Error) => stream.abort(error) } as unknown as Stream
}

function watch(stream: Stream, origins: WeakMap<object, Flow>): Stream {
  const flow: Flow = { stream, heldBytes: 0 }
  stream.maxReadBufferLength = STREAM_BUFFER_BYTES
  stream.addEventListener('message', ({ data }: StreamMessageEvent) => {
    origins.set(data, flow)
    flow.heldBytes += data.byteLength
    if (flow.heldBytes > HELD_MAX_BYTES && stream.readStatus === 'readable') stream.pause()
  })
  // The relay stops listening when the stream ends, so the paused data must be released first.
  const letGo = (): void => {
    if (stream.readStatus !== 'paused') return
    try {
      stream.resume()
    } catch {
      // The data is delivered already. Only the window update to the sender failed.
    }
  }
  stream.addEventListener('remoteCloseWrite', letGo)
  stream.addEventListener('close', letGo)
  const send = stream.send.bind(stream)
  stream.send = (data) => {
    const isTaken = send(data)
    const origin = origins.get(data)
    if (origin !== undefined) {
      origins.delete(data)
      origin.heldBytes -= data.byteLength
      if (origin.heldBytes <= HELD_MAX_BYTES && origin.stream.readStatus === 'paused') resumeReading(origin.stream)
    }
    return isTaken
  }
  return stream
}
