/**
 * Lets a server save whose only save is a distant timer, such as an hourly one. Other timers of that range delete what has
 * expired, so they must not run early for nothing. They run only in a restart for which a node has asked because a copy had
 * saved that way, and had saved nothing on SIGTERM (src/operator/server-rehearsals.ts).
 *
 * Only a word of an unsaved write tells such a save from a job. The wall clock stands, so that nothing expires by it.
 *
 * Invariant: the node that has asked may lie, so what the timers write is kept only if it holds such a word.
 */
import { failLedger } from '../program.ts'
import { world } from '../world.ts'
import { DRAIN_MS, type LateWrites, PROBE_MS } from './late-writes.ts'

/** Steps grow to this share of the time that has passed, so that a fast ticker costs little. */
const STEP_SHARE = 1 / 8

/** Runs timers until `isDone`. Each step ends at its last timer, so it takes the next one too. */
export async function runTimersUntil(
  isDone: () => Promise<boolean>,
  limitMs: number,
  stepMinMs: number
): Promise<void> {
  for (let ms = 0; ms < limitMs && !(await isDone());) {
    const firstMs = world.findFirstTimer(limitMs - ms)
    if (firstMs === null) return
    const stepMs = Math.max(firstMs + 1, stepMinMs, Math.floor(ms * STEP_SHARE))
    world.runAhead(stepMs, 'monotonic')
    ms += stepMs
  }
}

/**
 * Returns true if a timer has saved a word. Fails the execution if timers have only written something else.
 *
 * @param hasWord has watched since before the drain, in which that timer may have been due
 */
export async function saveByDistantTimer(late: LateWrites, hasWord: () => boolean): Promise<boolean> {
  const findWrite = await late.watchSaves()
  // Searching for a write also collects what has been saved beside the code.
  await runTimersUntil(() => findWrite().then(hasWord), PROBE_MS, DRAIN_MS)
  const hasWritten = (await findWrite()) !== null
  if (hasWord()) return true
  return hasWritten && failLedger('the timers of the next day have written something other than a save')
}
