import { availableParallelism, cpus } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'

const SAMPLE_MS = 250
const SAMPLES_MAX = 4

/** Programs of low priority give way to the tests, so their time counts as idle. */
const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle + times.nice, 0)

async function sampleIdleCores(): Promise<number> {
  const before = idleMs()
  const startMs = performance.now()
  await delay(SAMPLE_MS)
  const idle = Math.ceil((idleMs() - before) / (performance.now() - startMs))
  return Math.max(1, Math.min(idle, availableParallelism()))
}

/**
 * How many cores other programs leave unused, at least one. The count holds for a whole run, which takes three times as
 * long with one core as with two, so a moment of other work must not decide it.
 */
export async function countIdleCores(): Promise<number> {
  let most = 0
  for (let sample = 0; sample < SAMPLES_MAX && most < availableParallelism(); sample++)
    most = Math.max(most, await sampleIdleCores())
  return most
}
