/**
 * Detects that the wall clock was set back, by comparing it with the monotonic clock. Scans skip files whose timestamps
 * are unchanged, which is unsafe if a timestamp can occur twice.
 */

/** The wall clock and the monotonic clock may drift this far apart without being set. */
const CLOCK_NOISE_MS = 20

/** A reading of the wall clock and the monotonic clock. */
export interface Moment {
  wallMs: number
  monotonicMs: number
}

export function readClocks(): Moment {
  return { wallMs: Date.now(), monotonicMs: performance.now() }
}

/** If the wall clock was set back since `last`, returns the earliest time that it can have shown, in ms. */
export function findClockRewind(last: Moment | undefined): number | undefined {
  if (last === undefined) return undefined
  const now = readClocks()
  const earliestMs = Math.floor(now.wallMs - (now.monotonicMs - last.monotonicMs))
  return last.wallMs - earliestMs > CLOCK_NOISE_MS ? earliestMs : undefined
}
