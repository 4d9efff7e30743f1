/**
 * Bounds what a peer may send while a protocol is being agreed: on a new connection until its handshake is done, and on
 * a new stream until its handler has it.
 *
 * Fault: multistream-select answers any number of lines until its timeout, without yielding to the event loop, and
 * buffers 4 MiB for each stream, in pieces as small as a byte.
 * Repair: a connection or stream that exceeds a small budget is aborted.
 * Test: before-admission.test.ts.
 */

import type { Connection, Libp2p, MessageStream, Stream, StreamMuxer } from '@libp2p/interface'
import type { Registrar } from '@libp2p/interface-internal'
import type { AbstractMessageStream } from '@libp2p/utils'
import { internalsOf } from '../../base/util/internals.ts'
import { withOverrides } from '../wire/registrar.ts'

const KIB = 1024

interface Budget {
  bytes: number
  /** Each piece in which the bytes arrive costs some hundred bytes of memory. */
  pieces: number
  /** Every line of multistream-select gets a reply. A peer proposes a few protocols at most. */
  replies: number
}

/** A handshake takes under 1 KiB, but a peer may send its hello right behind it. */
const HANDSHAKE: Budget = { bytes: 32 * KIB, pieces: 1024, replies: 16 }
/** A peer need not wait for the reply to its proposal. Some implementations send a whole window of yamux behind it. */
const STREAM: Budget = { bytes: 272 * KIB, pieces: 256, replies: 16 }
/** The bytes of all streams of one connection that have no handler yet. */
const NEW_STREAMS_BYTES = 2048 * KIB

/** Aborts the stream if it exceeds the budget, or the bytes that it shares with others. Returns the function that ends this. */
function enforce(target: MessageStream, budget: Budget, shared = { bytes: Number.POSITIVE_INFINITY }): () => void {
  const stream = internalsOf<AbstractMessageStream>('@libp2p/utils', target, ['onData', 'send'])
  const { onData, send } = stream
  const used: Budget = { bytes: 0, pieces: 0, replies: 0 }
  const spend = (bytes: number, kind: 'pieces' | 'replies'): void => {
    used.bytes += bytes
    shared.bytes -= bytes
    if (++used[kind] <= budget[kind] && used.bytes <= budget.bytes && shared.bytes >= 0) return
    stream.abort(new Error('the peer has sent too much before a protocol was agreed'))
  }
  // An aborted stream ignores further data, and throws on a send.
  stream.onData = (data) => {
    spend(data.byteLength, 'pieces')
    onData.call(stream, data)
  }
  stream.send = (data) => {
    spend(0, 'replies')
    return send.call(stream, data)
  }
  spend(stream.readBufferLength, 'pieces')
  return () => {
    Object.assign(stream, { onData, send })
    shared.bytes += used.bytes
  }
}

/** The steps in which libp2p turns a socket or a relayed stream into a connection. */
const STEPS = ['_encryptInbound', '_encryptOutbound', '_multiplexInbound', '_multiplexOutbound'] as const

type Upgrader = Record<(typeof STEPS)[number], (stream: MessageStream, ...more: unknown[]) => Promise<unknown>>

/** Applies to every transport, in both directions. */
export function limitHandshakes(node: Libp2p): void {
  const { components } = internalsOf<{ components: { upgrader: object } }>('libp2p', node, ['components'])
  const upgrader = internalsOf<Upgrader>('libp2p', components.upgrader, STEPS)
  for (const name of STEPS) {
    const step = upgrader[name].bind(upgrader)
    upgrader[name] = async (stream, ...more) => {
      const lift = enforce(stream, HANDSHAKE)
      try {
        return await step(stream, ...more)
      } finally {
        lift()
      }
    }
  }
}

/** The budgets of the inbound streams that have not reached their handler. */
export class NewStreams {
  readonly #lifts = new WeakMap<Stream, () => void>()

  watch(connection: Connection, onStream: () => void): void {
    const { muxer } = internalsOf<{ muxer: StreamMuxer }>('libp2p', connection, ['muxer'])
    const shared = { bytes: NEW_STREAMS_BYTES }
    muxer.addEventListener('stream', ({ detail: stream }) => {
      onStream()
      if (stream.status !== 'open') return
      stream.addEventListener('close', () => this.release(stream))
      this.#lifts.set(stream, enforce(stream, STREAM, shared))
    })
  }

  release(stream: Stream): void {
    this.#lifts.get(stream)?.()
    this.#lifts.delete(stream)
  }
}

/**
 * Fault: a connection offers every protocol to every peer, and lists them on request. Their names hold the network id.
 * Repair: the connection gets a registrar that lists only what `choose` returns.
 * Test: before-admission.test.ts.
 */
export function offerOnly(connection: Connection, choose: (all: string[]) => string[]): void {
  const internals = internalsOf<{ components: { registrar: Registrar } }>('libp2p', connection, ['components'])
  const { components } = internals
  const { registrar } = components
  const getProtocols = (): string[] => choose(registrar.getProtocols())
  internals.components = withOverrides(components, { registrar: withOverrides(registrar, { getProtocols }) })
}
