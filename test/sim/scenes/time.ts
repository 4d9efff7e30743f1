import { onTestFinished, vi } from 'vitest'

/** Makes timers and clocks virtual until the test ends. */
export function beginVirtualTime(): void {
  vi.useRealTimers()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'Date', 'performance'], now: 1e12 })
  onTestFinished(() => void vi.useRealTimers())
}

/** Runs the next timer, and all that follows from it at once. */
export async function runNextTimer(): Promise<void> {
  await vi.advanceTimersToNextTimerAsync()
}
