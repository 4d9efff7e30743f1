/**
 * Makes `hp-p2p check` run the jobs that a contract has scheduled. They are due long after the check's own ledgers, so it
 * reads the schedule from the state after each ledger, and adds idle ledgers at the jobs' times.
 *
 * Missed runs come first, so a job of every minute would keep a yearly one waiting for hundreds of ledgers. A job that
 * has filled a ledger has been checked enough, and is taken out of the schedule.
 */
import { DAY_MS } from '../../../base/util/duration.ts'
import { Jobs } from '../../../sdk/node/jobs.ts'
import { idleStepAfter, type Step } from './scenario.ts'

/** This allows for dozens of functions, and ends the check of a schedule that never empties. */
const LEDGERS_MAX = 60
/** The tracer's clock ends in the year 2262. */
const HORIZON_MS = 100 * 365 * DAY_MS

export interface JobsReport {
  ran: string[]
  /** The jobs that were scheduled and have not run. */
  unchecked: { name: string; why: string }[]
}

/** Returns each job's next time in ms. */
function readSchedule(stateDir: string): Map<string, number> {
  return new Map(Array.from(new Jobs(0, true, {}, stateDir).list(), ({ name, due }) => [name, 1000 * due]))
}

function unschedule(names: string[], timeMs: number, stateDir: string): void {
  const jobs = new Jobs(Math.floor(timeMs / 1000), false, {}, stateDir)
  for (const name of names) jobs.unschedule(name)
  jobs.endRequest(true)
  jobs.save()
}

/** A job's function is named by the part before the slash. */
const functionOf = (name: string): string => name.split('/', 1)[0] as string

export class JobTracker {
  #schedule = new Map<string, number>()
  readonly #wanted = new Set<string>()
  readonly #ran = new Set<string>()
  #ledgers = 0
  #nowMs = 0

  /** Takes the state before the first ledger. */
  begin(stateDir: string): void {
    this.#schedule = readSchedule(stateDir)
    for (const name of this.#schedule.keys()) this.#wanted.add(name)
  }

  /** Lists the jobs that are due in the next ledger. */
  dueAt({ timeMs }: Step): string[] {
    return [...this.#schedule].flatMap(([name, dueMs]) => (dueMs <= timeMs ? name : []))
  }

  /** Takes the state after a ledger. */
  observe(step: Step, stateDir: string): void {
    const after = readSchedule(stateDir)
    for (const name of this.dueAt(step)) if (after.get(name) !== this.#schedule.get(name)) this.#ran.add(name)
    // A job may schedule others without end. Of those, only one for each function is waited for.
    const functions = new Set([...this.#wanted].map(functionOf))
    for (const name of after.keys()) {
      if (this.#ledgers > 0 && functions.has(functionOf(name))) continue
      this.#wanted.add(name)
      functions.add(functionOf(name))
    }
    this.#schedule = after
    this.#nowMs = step.timeMs
  }

  /** Returns a ledger in which a job is due that has not run yet, or null. */
  planAfter(last: Step): Step | null {
    const waiting = [...this.#wanted].flatMap((name) => {
      const dueMs = this.#schedule.get(name)
      return this.#ran.has(name) || dueMs === undefined || this.#isTooFar(dueMs) ? [] : { name, dueMs }
    })
    waiting.sort((a, b) => a.dueMs - b.dueMs)
    // Each function first runs at its own time, so that a difference can be blamed on it. The rest share a ledger.
    const known = new Set([...this.#ran].map(functionOf))
    const next = waiting.find(({ name }) => !known.has(functionOf(name))) ?? waiting.at(-1)
    if (next === undefined || this.#ledgers === LEDGERS_MAX) return null
    this.#ledgers++
    const step = idleStepAfter(last, next.dueMs)
    const isChecked = (name: string) => this.#ran.has(name) || (!this.#wanted.has(name) && known.has(functionOf(name)))
    const behind = this.dueAt(last).filter(isChecked)
    return behind.length === 0 ? step : { ...step, prepare: (dir) => unschedule(behind, step.timeMs, dir) }
  }

  /** @param isCutShort the check has ended early, at a failure or a difference */
  report(isCutShort: boolean): JobsReport {
    const explain = (dueMs: number | undefined): string => {
      if (dueMs === undefined) return 'it was unscheduled before it was due'
      if (isCutShort) return 'the check ended before it was due'
      return this.#isTooFar(dueMs) ? 'its time is over a century away' : 'too many other jobs come before it'
    }
    const unrun = [...this.#wanted].filter((name) => !this.#ran.has(name))
    return { ran: [...this.#ran], unchecked: unrun.map((name) => ({ name, why: explain(this.#schedule.get(name)) })) }
  }

  #isTooFar(dueMs: number): boolean {
    return dueMs - this.#nowMs > HORIZON_MS
  }
}
