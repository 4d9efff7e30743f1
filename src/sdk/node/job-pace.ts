/**
 * Says when a ledger has run enough jobs. A program may not read a clock, so the validators measure its job functions,
 * and put their estimates into the ticks. Those are agreed inputs, so every node stops at the same job.
 *
 * Anybody can send a tick. Of several estimates the lowest counts, so a false one beside an honest one cannot slow the
 * jobs down. See "Pace" in protocols/jobs.md.
 */
import { marks, numberOf } from './marks.ts'

/** A run's share of a ledger counts in these parts. */
const WHOLE = 10_000
/** Four runs with this budget fit into the default limit of an execution. */
const SHORT_BUDGET_MS = 7500
/** Runs whose budgets add up to this fit into the default limit of an execution, with time left for the program's start. */
const SAFE_MS = 25_000

interface Estimate {
  share: number
  /** The time of a run that ends with an error, or 0 if none was measured. */
  errorMs: number
}

/** An error without a time ends the ledger's jobs and never pauses them, so one tick alone must not make the time 0. */
const lowerErrorMs = (a: number, b: number): number => Math.min(a, b) || Math.min(1, a + b)

export class JobPace {
  readonly #ticks: string[]
  readonly #estimates = new Map<string, Estimate>()
  #isOn: boolean
  #used = 0
  /** So many more runs happen whatever their shares are. */
  #granted = 0

  /** @param input what the clock has sent in this ledger */
  constructor(input: string) {
    this.#ticks = input.split('\n').filter((line) => line.startsWith('pace'))
    // Stored ledgers may have ticks without measurements, which would never allow more than the first few runs.
    this.#isOn = input === '' ? marks.facts.marks !== undefined && !marks.facts.allJobs : this.#ticks.length > 0
  }

  get isFull(): boolean {
    return this.#isOn && this.#used >= WHOLE && this.#granted <= 0
  }

  /** So many runs fit into a ledger even if each takes its whole budget. */
  get safeRuns(): number {
    return Math.floor(SAFE_MS / marks.budgetMs)
  }

  grant(runs: number): void {
    this.#granted = runs
  }

  estimateOf(kind: string): Estimate {
    const known = this.#estimates.get(kind)
    if (known !== undefined) return known
    const unmeasured = { share: marks.budgetMs > SHORT_BUDGET_MS ? WHOLE : WHOLE / 4, errorMs: 0 }
    const pattern = new RegExp(` ${numberOf(kind)}:([0-9]{1,5}):([0-9]{1,6})`)
    const all = this.#ticks.map((tick) => {
      const found = pattern.exec(tick)
      return found === null ? unmeasured : { share: Number(found[1]), errorMs: Number(found[2]) }
    })
    const lowest = all.reduce(
      (a, b) => ({ share: Math.min(a.share, b.share), errorMs: lowerErrorMs(a.errorMs, b.errorMs) }),
      all[0] ?? unmeasured
    )
    this.#estimates.set(kind, lowest)
    return lowest
  }

  count(kind: string): void {
    this.#used += this.estimateOf(kind).share
    this.#granted--
  }

  /** Leaves all further jobs to the next ledger. */
  fill(): void {
    this.#used = WHOLE
    this.#granted = 0
  }

  turnOff(): void {
    this.#isOn = false
  }
}
