import { once } from 'node:events'
import type { Writable } from 'node:stream'

/** Takes the next bytes of a file, and resolves when there is room for more. */
export type Send = (bytes: Buffer) => Promise<void>

/** A node neither prunes nor backfills while its ledgers are being sent, so a reader cannot take for ever. */
const PATIENCE = { pieceMs: 10 * 60_000, wholeMs: 24 * 3_600_000 }

export class SlowReaderError extends Error {
  override readonly name = 'SlowReaderError'
  readonly code = 'timeout'
}

/** Sends at the pace of the stream's reader. @throws SlowReaderError */
export function sendTo(stream: Writable, signal?: AbortSignal): Send {
  const endMs = performance.now() + PATIENCE.wholeMs
  return async (bytes) => {
    signal?.throwIfAborted()
    if (stream.write(bytes)) return
    const waiting = new AbortController()
    const leftMs = Math.max(0, endMs - performance.now())
    const why = leftMs < PATIENCE.pieceMs ? 'has not finished within a day' : 'has stalled for 10 minutes'
    const timer = setTimeout(
      () => waiting.abort(new SlowReaderError(`the reader of the output ${why}: name a file instead`)),
      Math.min(leftMs, PATIENCE.pieceMs)
    )
    const stop = () => waiting.abort(signal?.reason)
    signal?.addEventListener('abort', stop)
    try {
      await once(stream, 'drain', { signal: waiting.signal })
    } catch (error) {
      throw waiting.signal.reason ?? error
    } finally {
      clearTimeout(timer)
      signal?.removeEventListener('abort', stop)
    }
  }
}
