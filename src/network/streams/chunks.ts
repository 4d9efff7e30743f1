import type { MessageStream } from '@libp2p/interface'
import type { AbstractMessageStream } from '@libp2p/utils'
import type { Uint8ArrayList } from 'uint8arraylist'
import { internalsOf } from '../../internals.js'

/** Bytes as libp2p's streams pass them on. */
export type Chunk = Uint8Array | Uint8ArrayList

/** Copies only a list of several arrays. */
export function flatten(chunk: Chunk): Uint8Array {
  return chunk instanceof Uint8Array ? chunk : chunk.subarray()
}

/** For a short `end`, this loop is quicker than a call into native code. */
export function endsWith(chunk: Chunk, end: Uint8Array): boolean {
  if (chunk.length < end.length) return false
  const bytes = chunk instanceof Uint8Array ? chunk : chunk.subarray(-end.length)
  for (let back = 1; back <= end.length; back++) if (bytes[bytes.length - back] !== end[end.length - back]) return false
  return true
}

/**
 * Hands arriving bytes to `read` without the event and the three lists that libp2p creates for each chunk.
 * `read` must do what the stream's only 'message' listener does. That listener still gets the bytes that had to wait.
 *
 * @returns a function that undoes the shortcut
 */
export function readDirectly(stream: MessageStream, read: (chunk: Chunk) => void): () => void {
  const source = internalsOf<AbstractMessageStream>('@libp2p/utils', stream, [
    'onData',
    'readStatus',
    'remoteWriteStatus'
  ])
  const { onData } = source
  source.onData = (chunk) => {
    const isFlowing = source.readStatus === 'readable' && source.remoteWriteStatus === 'writable'
    const isNext = stream.readBufferLength === 0 && chunk.byteLength > 0
    if (isFlowing && isNext && stream.listenerCount('message') === 1) read(chunk)
    else onData.call(stream, chunk)
  }
  return () => {
    source.onData = onData
  }
}
