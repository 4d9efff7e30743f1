/**
 * Timeouts that do not count a pause of the machine. When a virtual machine is suspended, the monotonic clock goes on,
 * so every ordinary timer would fire as it resumes, and fail a request that has hardly run.
 *
 * This clock advances by at most `STEP_MS_MAX` from one reading to the next. It is therefore only right for a caller
 * that reads it often, by polling or through a pending `setRunningTimeout`. An idle program needs no timer for it.
 */

const TICK_MS = 100
const STEP_MS_MAX = 250

let readAtMs = 0
let runningMs = 0

/** Monotonic time in ms. Only the difference between two readings has a meaning. */
export function runningNow(): number {
  const nowMs = performance.now()
  runningMs += Math.max(0, Math.min(nowMs - readAtMs, STEP_MS_MAX))
  readAtMs = nowMs
  return runningMs
}

/** Like `setTimeout` on this clock. Returns a function that cancels the call. */
export function setRunningTimeout(then: () => void, ms: number): () => void {
  const dueMs = runningNow() + ms
  const tick = (): void => {
    const leftMs = dueMs - runningNow()
    if (leftMs > 0) timer = setTimeout(tick, Math.min(leftMs, TICK_MS))
    else then()
  }
  let timer = setTimeout(tick, Math.min(ms, TICK_MS))
  return () => clearTimeout(timer)
}
