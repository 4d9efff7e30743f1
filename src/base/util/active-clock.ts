/**
 * A monotonic clock that stops while this process is stalled by overload, suspension or its own work. Timeouts on peers
 * use it, because during a stall their bytes may be waiting in our buffers, and the node would otherwise drop healthy
 * peers afterwards. Timeouts on the contract use it, so that a paused machine fails no request. A timer ticks every
 * 100 ms, and each tick adds at most 150 ms. The process has one such clock.
 */

const TICK_MS = 100
/** Time between two ticks beyond this counts as a stall. */
const MAX_STEP_MS = 150

let users = 0
let timer: NodeJS.Timeout | undefined
/** The first start sets both. */
let tickedMs = 0
let activeMs = 0

function read(nowMs: number): number {
  return activeMs + Math.min(Math.max(0, nowMs - tickedMs), MAX_STEP_MS)
}

/** Advances the clock by one tick. It is exported only for tests. */
export function tickActiveClock(nowMs: number): void {
  activeMs = read(nowMs)
  tickedMs = nowMs
}

/** Monotonic time in ms. It equals `performance.now()` while the clock is not started. */
export function activeNow(nowMs = performance.now()): number {
  return users === 0 ? nowMs : read(nowMs)
}

/** Returns a function that undoes this start. The clock runs until every start is undone. */
export function startActiveClock(): () => void {
  users++
  if (users === 1) {
    // The clock must not fall behind the values that it returned while stopped.
    tickedMs = performance.now()
    activeMs = Math.max(activeMs, tickedMs)
    timer = setInterval(() => tickActiveClock(performance.now()), TICK_MS)
    timer.unref()
  }
  let isOver = false
  return () => {
    if (isOver) return
    isOver = true
    users--
    if (users === 0) clearInterval(timer)
  }
}

/** Like `setTimeout` on this clock. Returns a function that cancels the timer. */
export function setActiveTimeout(work: () => void, delayMs: number): () => void {
  const dueMs = activeNow() + delayMs
  let pending: NodeJS.Timeout
  const wait = (leftMs: number): void => {
    pending = setTimeout(() => {
      const stillMs = dueMs - activeNow()
      if (stillMs > 1) wait(stillMs)
      else work()
    }, leftMs)
    pending.unref()
  }
  wait(delayMs)
  return () => clearTimeout(pending)
}
