import { setImmediate } from 'node:timers/promises'

/** How long synchronous work may block the event loop. */
const SLICE_MS = 5
/** The clock is read once in this many steps, because reading it has a cost. */
const STEPS = 32

/** Lets a long synchronous loop, such as a scan, yield to the event loop every few milliseconds. */
export class Pacer {
  #steps = 0
  #sliceEnd = performance.now() + SLICE_MS

  /** True when it is time to await `pause()`. Call it once per small step. */
  due(weight = 1): boolean {
    this.#steps += weight
    if (this.#steps < STEPS) return false
    this.#steps = 0
    return performance.now() >= this.#sliceEnd
  }

  async pause(): Promise<void> {
    await setImmediate()
    this.#sliceEnd = performance.now() + SLICE_MS
  }
}
