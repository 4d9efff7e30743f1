import type { MessageStream } from '@libp2p/interface'
import type { AbstractMessageStream } from '@libp2p/utils'
import { internalsOf } from '../../base/internals.js'
import type { Chunk } from '../wire/chunks.js'

/**
 * Fault: libp2p creates an event and three lists for each chunk, in each layer of a connection.
 * Repair: arriving bytes go straight to `read`, which must do what the stream's only 'message' listener does.
 * That listener still gets the bytes that had to wait.
 * Test: frames.test.ts, noise.test.ts, yamux.test.ts.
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
