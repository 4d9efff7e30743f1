/** Requests that arrive at random, however many are unanswered. */
import { setTimeout as delay } from 'node:timers/promises'
import { Random } from '../../../test/sim/random.ts'
import type { User } from '../rival/cluster.ts'

/** The times of a Poisson process within `ms`, in ms from its start. */
export function drawArrivals(seed: number, perSecond: number, ms: number): number[] {
  const random = new Random(seed)
  const drawGap = (): number => (-1000 * Math.log(1 - random.fraction())) / perSecond
  const times: number[] = []
  for (let time = drawGap(); time < ms; time += drawGap()) times.push(time)
  return times
}

/**
 * Gives each request to the user who has been free for longest, or else to the next who is answered. A wait counts
 * from when its request was due, so neither a late timer nor a lack of users hides a stall.
 *
 * @param arrivals ascending times, in ms from now
 * @param until once it aborts, the remaining arrivals are left out
 * @returns the wait of each request, in ms and in the same order
 */
export async function offer(
  users: readonly User[],
  arrivals: readonly number[],
  until?: AbortSignal
): Promise<number[]> {
  const startMs = performance.now()
  const free = [...users]
  const queue: ((user: User) => void)[] = []
  const waitOf = async (dueMs: number): Promise<number> => {
    const user = free.shift() ?? (await new Promise<User>((resolve) => queue.push(resolve)))
    await new Promise((resolve) => {
      user.onAnswers = resolve
      user.send()
    })
    const waitMs = performance.now() - dueMs
    const next = queue.shift()
    if (next === undefined) free.push(user)
    else next(user)
    return waitMs
  }
  const waits: Promise<number>[] = []
  for (const arrival of arrivals) {
    if (until?.aborted) break
    const dueMs = startMs + arrival
    // A timer may fire early.
    while (performance.now() < dueMs) await delay(Math.max(1, dueMs - performance.now()))
    waits.push(waitOf(dueMs))
  }
  return await Promise.all(waits)
}
