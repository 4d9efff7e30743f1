/**
 * A circuit breaker for each job function. Requests wait for due jobs, so a thousand due runs of a faulty function would
 * keep all users out while they fail one by one. Once its failures have cost two budgets, the function is paused for a
 * minute. Its runs keep their places in the schedule, and other jobs and requests pass them.
 *
 * See "Pausing a faulty function" in protocols/jobs.md.
 */
import { marks } from './marks.ts'
import type { Store } from './state.ts'

const PAUSE = 60

/** The failures of a function from the time `since` on. */
type Faults = [since: number, stops: number, errors: number]

/** Returns the end of the function's last pause, or 0. */
export const pausedUntil = (store: Store, kind: string): number => store.get<number>(`paused/${kind}`, 0)

/** Lets requests and other functions pass the function's jobs until that time. */
export const pauseUntil = (store: Store, kind: string, time: number): void => store.set(`paused/${kind}`, time)

/**
 * @param fault a `stop` by the nodes, a `repeated stop` of the same run, or an `error` of the function
 * @param errorMs the estimated time of one error
 */
export function countFault(
  store: Store,
  kind: string,
  now: number,
  fault: 'stop' | 'repeated stop' | 'error',
  errorMs: number
): void {
  const { budgetMs } = marks
  const known = store.get<Faults>(`faults/${kind}`, [0, 0, 0])
  const isRecent = now < known[0] + Math.max(PAUSE, Math.floor((2 * budgetMs) / 1000))
  let [since, stops, errors] = isRecent ? known : [now, 0, 0]
  if (fault === 'error') errors++
  else stops++
  // Errors count twice, because the last one may itself take a budget.
  const isSpent = stops * budgetMs + 2 * errors * errorMs >= 2 * budgetMs
  // Runs that are known to be bad return for ever, and would keep the function's healthy runs waiting.
  const pauses = isSpent && fault !== 'repeated stop'
  if (pauses) pauseUntil(store, kind, now + PAUSE)
  // One stop is carried over, so that a function that still hangs costs only one more budget.
  store.set(`faults/${kind}`, pauses ? [now + PAUSE, Math.min(stops, 1), 0] : [since, stops, errors])
}
