/**
 * Patches the flow control of the stream multiplexer yamux. Its receive windows grow too readily, which on a slow link
 * queues seconds of bulk data ahead of consensus votes. It also throws on a closed connection where nobody can catch that.
 */

import type { StreamMuxer, StreamMuxerFactory } from '@libp2p/interface'
import { type YamuxMuxerInit, yamux } from '@libp2p/yamux'
import { internalsOf } from '../../base/util/internals.ts'
import { toError } from '../../base/util/thrown.ts'
import { boundFrames } from './yamux-frames.ts'

/** The members of a @libp2p/yamux 8 stream that this repair uses. */
interface YamuxStream {
  sendWindowUpdate(): void
  getRTT(): number
  abort(error: Error): void
}

interface YamuxMuxer {
  _newStream(...args: unknown[]): YamuxStream
}

const LIBRARY = '@libp2p/yamux'
const STREAM_NAMES = ['sendWindowUpdate', 'getRTT', 'abort'] as const

/** @libp2p/yamux doubles a window that is used up within this many round trips. */
const GROWTH_ROUND_TRIPS = 4
/** An allowance for processing, on top of the round trip. */
const READING_MS = 4

/**
 * Fault: @libp2p/yamux doubles a window that is half used within some round trips, and these include the queueing delay.
 * On a slow link windows thus grow, and votes wait behind them.
 * Repair: a window grows only if that took less than the shortest round trip.
 *
 * Fault: it sends a new stream's first window in a microtask. If the connection is closing, that throws, and ends the process.
 * Repair: a window that cannot be sent aborts its stream.
 *
 * Fault: it misses that a connection has closed before the muxer was made, and its `abort` throws if it cannot say goodbye.
 * A peer could end the process with one bad record right behind its handshake.
 * Repair: a closed connection gets no muxer, and `abort` never throws.
 *
 * Test: yamux.test.ts.
 */
export function repairedYamux(init?: YamuxMuxerInit): () => StreamMuxerFactory {
  const create = yamux(init)
  return () => {
    const factory = create()
    const createMuxer = factory.createStreamMuxer.bind(factory)
    const repaired: StreamMuxerFactory = factory
    repaired.createStreamMuxer = (connection) => {
      if (connection.status !== 'open') throw new Error('the connection has closed right after its handshake')
      const muxer = createMuxer(connection)
      boundFrames(muxer)
      repairAbort(muxer)
      return repairStreams(muxer)
    }
    return repaired
  }
}

function repairAbort(muxer: StreamMuxer): void {
  const abort = muxer.abort.bind(muxer)
  muxer.abort = (error) => {
    try {
      abort(error)
    } catch {
      // The streams are aborted by now. Only the goodbye has failed, and the caller must go on to close the transport.
    }
  }
}

function repairStreams(muxer: StreamMuxer): StreamMuxer {
  const internals = internalsOf<YamuxMuxer>(LIBRARY, muxer, ['_newStream'])
  const newStream = internals._newStream.bind(muxer)
  let shortestMs = Number.POSITIVE_INFINITY
  internals._newStream = (...args) => {
    const stream = internalsOf<YamuxStream>(LIBRARY, newStream(...args), STREAM_NAMES)
    const getRoundTrip = stream.getRTT
    stream.getRTT = () => {
      const lastMs = getRoundTrip()
      // None was measured yet.
      if (lastMs < 0) return lastMs
      shortestMs = Math.min(shortestMs, lastMs)
      return (shortestMs + READING_MS) / GROWTH_ROUND_TRIPS
    }
    const send = stream.sendWindowUpdate.bind(stream)
    stream.sendWindowUpdate = () => {
      try {
        send()
      } catch (error) {
        stream.abort(toError(error))
      }
    }
    return stream
  }
  return muxer
}
