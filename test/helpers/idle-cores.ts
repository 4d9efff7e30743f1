import { availableParallelism, cpus } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'

const SAMPLE_MS = 250

/** Programs of low priority give way to the tests, so their time counts as idle. */
const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle + times.nice, 0)

/** How many cores other programs leave unused right now, at least one. */
export async function countIdleCores(): Promise<number> {
  const before = idleMs()
  const startMs = performance.now()
  await delay(SAMPLE_MS)
  const idle = Math.ceil((idleMs() - before) / (performance.now() - startMs))
  return Math.max(1, Math.min(idle, availableParallelism()))
}
