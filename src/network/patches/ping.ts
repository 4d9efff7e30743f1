/**
 * Both sides of pinging, with workarounds for libp2p: a ping service that a peer cannot flood, and the function with
 * which ../dialing/liveness.ts measures the round trip on one particular connection.
 */

import { randomBytes } from 'node:crypto'
import type { Connection, StreamMessageEvent } from '@libp2p/interface'
import { type PingComponents, ping } from '@libp2p/ping'
import { internalsOf } from '../../base/util/internals.ts'
import { toError } from '../../base/util/thrown.ts'
import { raceAbort } from '../wire/deadline.ts'
import { finishStream } from '../wire/frames.ts'
import { interceptStreams } from '../wire/registrar.ts'

const PROTOCOL = '/ipfs/ping/1.0.0'
const YAMUX = '/yamux/1.0.0'
const BYTES = 32
/** Most clients send a single ping on a stream. */
const STREAM_BYTES_MAX = 64 * 1024

/**
 * Fault: libp2p's ping service buffers without bound for a peer that does not read the echoes.
 * Repair: a stream is reset after `STREAM_BYTES_MAX`.
 * Test: ping.test.ts.
 */
export function createPingService(components: PingComponents): ReturnType<ReturnType<typeof ping>> {
  const bounded = interceptStreams(components, (handler, stream, connection) => {
    let left = STREAM_BYTES_MAX
    stream.addEventListener('message', ({ data }: StreamMessageEvent) => {
      left -= data.byteLength
      if (left < 0) stream.abort(new Error('too many pings'))
    })
    return handler(stream, connection)
  })
  return ping()(bounded)
}

/** The members of the @libp2p/yamux muxer that this repair uses. */
interface Pinger {
  activePing?: unknown
  ping(): Promise<number>
}

/**
 * Returns the round trip in ms on this connection.
 *
 * Fault: yamux needs its own pings to size its windows, but a connection offers no way to send one. Its keep-alive
 * cannot tell a caller of the answer, and the late answer to an abandoned ping aborts the connection.
 * Repair: this function pings through the connection's yamux, and never abandons a ping.
 * Test: ping.test.ts.
 */
export async function pingConnection(connection: Connection, signal: AbortSignal): Promise<number> {
  const { muxer } = internalsOf<{ muxer: object }>('libp2p', connection, ['muxer'])
  // WebRTC multiplexes by itself.
  if (connection.multiplexer !== YAMUX) return await pingByStream(connection, signal)
  const pinger = internalsOf<Pinger>('@libp2p/yamux', muxer, ['ping'])
  let onClose = (): void => {}
  const answered = new Promise<number>((resolve, reject) => {
    onClose = () => reject(new Error('the connection was closed'))
    timePing(pinger).then(resolve, reject)
  })
  connection.addEventListener('close', onClose)
  return await raceAbort(answered, signal).finally(() => connection.removeEventListener('close', onClose))
}

async function timePing(pinger: Pinger): Promise<number> {
  // yamux shares a running ping, whose answer would come too early.
  if (pinger.activePing !== undefined) await pinger.ping()
  const startMs = performance.now()
  await pinger.ping()
  return performance.now() - startMs
}

/** Pings by libp2p's protocol. */
export async function pingByStream(connection: Connection, signal: AbortSignal): Promise<number> {
  const stream = await connection.newStream(PROTOCOL, { signal })
  try {
    const sent = randomBytes(BYTES)
    const echoed = new Promise<Buffer>((resolve, reject) => {
      const parts: Uint8Array[] = []
      const onMessage = ({ data }: StreamMessageEvent): void => {
        parts.push(data.subarray())
        const all = Buffer.concat(parts)
        if (all.byteLength < BYTES) return
        // Further bytes would otherwise pile up in `parts`.
        stream.removeEventListener('message', onMessage)
        resolve(all)
      }
      stream.addEventListener('message', onMessage)
      stream.addEventListener('close', () => reject(new Error('the peer ended the ping')), { once: true })
    })
    echoed.catch(() => {})
    const startMs = performance.now()
    stream.send(sent)
    const back = await raceAbort(echoed, signal)
    if (!back.equals(sent)) throw new Error('the peer echoed other bytes')
    const latencyMs = performance.now() - startMs
    void finishStream(stream)
    return latencyMs
  } catch (error) {
    stream.abort(toError(error))
    throw error
  }
}
