/** Resolves after `ms`, or as soon as `signal` is aborted. It never rejects, because a stop is no error. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve()
    const done = (): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', done)
      resolve()
    }
    const timer = setTimeout(done, ms)
    signal.addEventListener('abort', done)
  })
}

/** Exponential backoff: the pause is `firstMs` after no retry, and grows by `factor` with each. That is 2 by default. */
export function backoffAfter(retries: number, backoff: { firstMs: number; mostMs?: number; factor?: number }): number {
  return Math.min(backoff.firstMs * (backoff.factor ?? 2) ** retries, backoff.mostMs ?? Number.POSITIVE_INFINITY)
}

/** The pause that keeps background work to 1 / (1 + `factor`) of the time. Unlike `TimeShare`, it allows no burst. */
export function restAfter(workedMs: number, rest: { factor: number; leastMs?: number; mostMs?: number }): number {
  return Math.min(Math.max(rest.factor * workedMs, rest.leastMs ?? 0), rest.mostMs ?? Number.POSITIVE_INFINITY)
}
