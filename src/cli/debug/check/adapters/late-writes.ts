/**
 * Proposes the options `linger` and `shutdown` for a server that saves only after it has responded. The times of its saves
 * come from the profiling run of `hp-p2p check` (src/adapters/http/late-write-profiler.ts). Both options make every
 * ledger slower, so a doubtful finding counts only once `check` has seen a restart lose data.
 */
import { type AdapterOptions, LINGER_MS_MAX } from '../../../../adapters/options.js'
import type { LateWrite, Profile } from '../../../../adapters/profile.js'
import { type Need, needOf, proposeLocal } from './needs.js'

/** A proposed wait is this many times the one that was measured, for timers that vary, and saves that take their time. */
const LINGER_FACTOR = 1.5
const LOST = 'so an acknowledged write can be lost'

/** @param hasLost a restart has lost something in the check proper */
export function judgeLateWrites(
  { beside, late = [], hasUnsaved = false, atShutdown = [], databaseLogs }: Profile,
  options: Partial<AdapterOptions>,
  hasLost = false
): { needs: Need[]; notes: string[] } {
  const isAwaited = ({ afterMs, isSavedAtEnd }: LateWrite) =>
    afterMs <= (options.linger ?? 0) || (options.shutdown === true && isSavedAtEnd !== false)
  const isLikely = ({ isDoubtful, afterMs }: LateWrite) => !isDoubtful || (hasLost && afterMs <= LINGER_MS_MAX)
  const timed = late.filter((save) => !isAwaited(save) && isLikely(save))
  const ending = atShutdown.filter(({ isDoubtful }) => hasLost || !isDoubtful)
  // What is saved beside the code reaches the state only once it is data.
  const stopped = options.shutdown || beside.length > 0 ? [] : ending

  // A log that is flushed late is not worth a wait in every ledger.
  const localFor = (saves: { path: string }[]) =>
    proposeLocal(
      saves.map(({ path }) => `state/${path}`),
      options,
      'are written late',
      { kept: databaseLogs }
    )
  const isData = (save: { path: string }) => localFor([save]).length === 0
  const needs = localFor([...timed, ...stopped])
  const [slowest] = timed.filter(isData).sort((one, other) => other.afterMs - one.afterMs)
  if (slowest !== undefined) needs.push(proposeWait(slowest))
  const atEnd = stopped.find(isData)
  if (atEnd !== undefined)
    needs.push(needOf('shutdown', true, `the server wrote ${atEnd.path} only when it was stopped, ${LOST}`))

  if (needs.length > 0 || (options.shutdown && atShutdown.length > 0)) return { needs, notes: [] }
  const doubt = atShutdown.find(isData)
  const notes = [
    hasUnsaved &&
      'an input was acknowledged, and wrote nothing within 5 s: if it should change data, then that change can be lost',
    doubt && `the server writes ${doubt.path} when it is stopped: if it saves data only then, set "shutdown": true`
  ]
  return { needs, notes: notes.filter((note) => typeof note === 'string') }
}

function proposeWait({ path, afterMs, isSavedAtEnd }: LateWrite): Need {
  const problem = `the server writes ${path} up to ${afterMs} ms after a response, ${LOST}`
  if (afterMs > LINGER_MS_MAX && isSavedAtEnd) return needOf('shutdown', true, problem)
  // The option does not take this value, so the need stays unmet, and the check fails.
  if (afterMs > LINGER_MS_MAX) {
    const remedy = `make the server save at once, within ${LINGER_MS_MAX / 1000} s, or when it gets SIGTERM`
    return { ...needOf('linger', afterMs, problem), remedy }
  }
  const need = needOf('linger', Math.min(LINGER_MS_MAX, Math.ceil((LINGER_FACTOR * afterMs) / 100) * 100), problem)
  return { ...need, remedy: `${need.remedy}, or turn off the timer with which it writes` }
}
