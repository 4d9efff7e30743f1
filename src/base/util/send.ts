import { once } from 'node:events'
import type { Writable } from 'node:stream'

/** Takes the next bytes of a file, and resolves when there is room for more. */
export type Send = (bytes: Buffer) => Promise<void>

/**
 * A node neither prunes nor backfills while its ledgers are being sent, so a reader cannot take for ever. It may pause
 * for hours, as for a passphrase or the next tape.
 */
export const PATIENCE_MS = 24 * 3_600_000

export class SlowReaderError extends Error {
  override readonly name = 'SlowReaderError'
  readonly code = 'timeout'
}

/** Sends at the pace of the stream's reader. @throws SlowReaderError */
export function sendTo(stream: Writable, signal?: AbortSignal): Send {
  const endMs = performance.now() + PATIENCE_MS
  return async (bytes) => {
    signal?.throwIfAborted()
    if (stream.write(bytes)) return
    const waiting = new AbortController()
    const timer = setTimeout(
      () => waiting.abort(new SlowReaderError('the reader has not finished within a day: name a file instead')),
      Math.max(0, endMs - performance.now())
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
