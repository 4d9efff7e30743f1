/** Virtual time without vitest. `load.ts` puts it in the place of the scenes' time.ts, and of the global timers and clocks. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Clock } from '../clock.ts'

interface Timer {
  run: (() => void) | null
}

let clock = new Clock()

export function beginVirtualTime(): void {
  clock = new Clock()
}

export async function runNextTimer(): Promise<void> {
  clock.step(Number.POSITIVE_INFINITY)
  await nextTurn()
}

function setTimeout(run: (...values: unknown[]) => void, ms = 0, ...values: unknown[]): Timer {
  const timer: Timer = { run: () => run(...values) }
  clock.schedule(ms, () => timer.run?.())
  return timer
}

function clearTimeout(timer: Timer | undefined): void {
  if (timer !== undefined) timer.run = null
}

const setImmediate = (run: () => void): Timer => setTimeout(run)
const sinceStart = (): number => clock.nowMs
const sinceEpoch = (): number => 1e12 + Math.floor(clock.nowMs)

export { clearTimeout, setImmediate, setTimeout, sinceEpoch as 'Date.now', sinceStart as 'performance.now' }
