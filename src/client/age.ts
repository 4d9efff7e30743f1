/** Tells how many ms have passed since some moment. */
export type Age = () => number

/** It reads two clocks: the monotonic one stops while a device sleeps, and the wall clock can be set back. */
export function startAge(): Age {
  const [monotonicMs, wallMs] = [performance.now(), Date.now()]
  return () => Math.max(performance.now() - monotonicMs, Date.now() - wallMs)
}
