/**
 * The retry loops of `Connector`: one pass over all URLs for the first connection, and endless retries after a loss.
 */
import type { ReconnectBackoff } from './backoff.ts'
import { HotPocketClientError } from './errors.ts'
import type { OpenConnection } from './handshake.ts'

/** Connects to the client's next address. */
type Open = () => Promise<OpenConnection>

/** Tries each of `count` addresses once. The error lists all their failures. */
export async function dialFirst(open: Open, count: number, signal: AbortSignal): Promise<OpenConnection> {
  const failures: HotPocketClientError[] = []
  do {
    try {
      return await open()
    } catch (error) {
      failures.push(error as HotPocketClientError)
    }
  } while (failures.length < count && !signal.aborted)
  const [first] = failures
  if (failures.length === 1) throw first
  const message = failures.map((failure) => failure.message).join('; ')
  throw new HotPocketClientError(first?.code ?? 'connect_failed', message, { cause: failures })
}

/** Tries until `open` succeeds or the signal aborts, and reports each failure. */
export async function redial(
  open: () => Promise<void>,
  backoff: ReconnectBackoff,
  signal: AbortSignal,
  report: (error: HotPocketClientError) => void
): Promise<void> {
  while (!signal.aborted) {
    await backoff.wait(signal)
    if (signal.aborted) return
    try {
      return await open()
    } catch (error) {
      if (!signal.aborted) report(error as HotPocketClientError)
    }
  }
}
