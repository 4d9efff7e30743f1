/**
 * Node.js keeps a signal of `AbortSignal.any` alive while it has a listener. A killed simulated process never removes its
 * listeners, and they would keep the whole run in memory.
 */
import { getEventListeners } from 'node:events'

const joined = new Set<AbortSignal>()

/** The simulated nodes' `AbortSignal`. */
export const TrackedAbortSignal = {
  any(signals: AbortSignal[]): AbortSignal {
    const signal = AbortSignal.any(signals)
    joined.add(signal)
    return signal
  }
}

/** Call this when a run is over. */
export function releaseJoinedSignals(): void {
  for (const signal of joined) {
    for (const listener of getEventListeners(signal, 'abort'))
      signal.removeEventListener('abort', listener as () => void)
  }
  joined.clear()
}
