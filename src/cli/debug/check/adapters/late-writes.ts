/**
 * Proposes `linger` or `shutdown` where a project's options would miss a save that follows the response. The times of the
 * saves come from the profiling run of `hp-p2p check` (src/adapters/http/late-write-profiler.ts).
 */
import { type AdapterOptions, LINGER_MS_MAX } from '../../../../adapters/options.ts'
import type { LateWrite, Profile } from '../../../../adapters/profile.ts'
import { type Need, needOf } from './needs.ts'

/** A proposed wait is this many times the one that was measured, for timers that vary, and saves that take their time. */
const LINGER_FACTOR = 1.5
const LOST = 'so an acknowledged write can be lost'
const USE_DEFAULTS = 'remove "shutdown" and "linger" from "adapteroptions"'

/** `notes` has the writes that may as well be those of a background job. */
export function judgeLateWrites(
  { beside, late = [], atShutdown = [] }: Profile,
  options: Partial<AdapterOptions>
): { needs: Need[]; notes: string[] } {
  const { shutdown = true, linger } = options
  if (shutdown && linger === undefined) return { needs: [], notes: [] }
  const missed = late.filter(({ afterMs, isSavedAtEnd }) => afterMs > (linger ?? 0) && !(shutdown && isSavedAtEnd))
  const timed = missed.filter(({ isDoubtful }) => !isDoubtful)
  // What is saved beside the code reaches the state only once it is data.
  const ending = shutdown || beside.length > 0 ? [] : atShutdown
  const needs: Need[] = []
  const [slowest] = timed.sort((one, other) => other.afterMs - one.afterMs)
  if (slowest !== undefined) needs.push(proposeWait(slowest))
  const atEnd = ending.find(({ isDoubtful }) => !isDoubtful)
  if (atEnd !== undefined)
    needs.push(needOf('shutdown', true, `the server wrote ${atEnd.path} only when it was stopped, ${LOST}`))

  const [doubt] = needs.length > 0 ? [] : [...missed, ...ending]
  return {
    needs,
    notes: doubt
      ? [
          `the server writes ${doubt.path} long after a response, or when it is stopped: if that is a save, ${USE_DEFAULTS}`
        ]
      : []
  }
}

function proposeWait({ path, afterMs, isSavedAtEnd }: LateWrite): Need {
  const problem = `the server writes ${path} up to ${afterMs} ms after a response, ${LOST}`
  if (afterMs > LINGER_MS_MAX && isSavedAtEnd) return needOf('shutdown', true, problem)
  // The option does not take this value, so the need stays unmet, and the check fails.
  if (afterMs > LINGER_MS_MAX) return { ...needOf('linger', afterMs, problem), remedy: USE_DEFAULTS }
  return needOf('linger', Math.min(LINGER_MS_MAX, Math.ceil((LINGER_FACTOR * afterMs) / 100) * 100), problem)
}
