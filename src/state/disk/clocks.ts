/** The wall clock and the monotonic clock may drift this far apart without being set. */
const CLOCK_NOISE_MS = 20

/** A reading of the wall clock and the monotonic clock. */
export interface Moment {
  dayMs: number
  steadyMs: number
}

export function readClocks(): Moment {
  return { dayMs: Date.now(), steadyMs: performance.now() }
}

/** If the wall clock was set back since `last`, returns the earliest time that it can have shown, in ms. */
export function findClockRewind(last: Moment | undefined): number | undefined {
  if (last === undefined) return undefined
  const now = readClocks()
  const earliestMs = Math.floor(now.dayMs - (now.steadyMs - last.steadyMs))
  return last.dayMs - earliestMs > CLOCK_NOISE_MS ? earliestMs : undefined
}
