import { runIn } from './running.ts'

/** Node.js settles all promises between two immediates, but polls the kernel only once for a batch of them. */
const BATCH = 32

/** Calls `step` until it returns false. All promises that one call settles have run before the next call. */
export function takeTurns(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let isOver = false
    const turn = (): void => {
      if (isOver) return
      try {
        isOver = !runIn(undefined, step)
        if (isOver) resolve()
        else setImmediate(turn)
      } catch (error) {
        isOver = true
        reject(error)
      }
    }
    turn()
    for (let queued = 1; queued < BATCH; queued++) setImmediate(turn)
  })
}
