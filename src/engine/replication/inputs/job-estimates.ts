/**
 * Estimates how long the runs of each job function take, for the text of a tick. The contract library cuts a backlog
 * into ledgers by these estimates, so that no execution is discarded for taking too long.
 *
 * A function without an estimate gets a few runs, and the number then grows as in TCP's slow start. See "Pace" in
 * protocols/jobs.md.
 */
import type { ConsensusConfig } from '../../../base/model/index.ts'
import type { JobReport } from '../../../base/model/jobs.ts'

/** A run's share of a ledger counts in these parts. */
const WHOLE = 10_000
/** A ledger has at most this many runs of a function for each that was measured. */
const GROWTH = 16
/** A sum of samples may be wrong by one interval between them. */
const SAMPLE_MS = 50
/** Only a ledger tells a waiting user that a request has expired, so ledgers must not become rare. */
const TARGET_MS_MAX = 10_000
/** What a function has cost last night says little about the end of the month. */
const KEPT_MS = 600_000
const ERROR_MS_MAX = 999_999
const FUNCTIONS_MAX = 256
/** An estimate takes at most 23 bytes, so a tick fills less than a tenth of a ledger. */
const LEDGER_BYTES_PER_FUNCTION = 256

export type PaceConfig = Pick<ConsensusConfig, 'execTimeoutMs' | 'minRoundtimeMs' | 'ledgerInputBytes'>

interface Estimate {
  /** All runs that were measured. */
  runs: number
  runMs: number
  /** 0 until a run has ended with an error. */
  errorMs: number
  /** By performance.now(). */
  seenMs: number
}

export class JobEstimates {
  /** By the function's number. The one that has run last comes last. */
  readonly #estimates = new Map<number, Estimate>()

  measured(report: JobReport | undefined): void {
    for (const [number, { runs, ms, errors, errorMs }] of report?.costs ?? []) {
      if (runs === 0) continue
      const known = this.#estimates.get(number)
      this.#estimates.delete(number)
      this.#estimates.set(number, {
        runs: runs + (known?.runs ?? 0),
        // Too low a time could cost an execution, while too high a time for errors could pause a function for nothing.
        runMs: (ms + SAMPLE_MS) / runs,
        errorMs: errors === 0 ? (known?.errorMs ?? 0) : Math.max(1, Math.floor((errorMs - SAMPLE_MS) / errors)),
        seenMs: performance.now()
      })
    }
    this.#prune()
  }

  /** These functions start slowly again, so that their next bad run takes little work with it. */
  discarded(report: JobReport | undefined): void {
    for (const [number, { runs }] of report?.costs ?? []) if (runs > 0) this.#estimates.delete(number)
  }

  toTick({ execTimeoutMs, minRoundtimeMs, ledgerInputBytes }: PaceConfig): string {
    this.#prune()
    const most = Math.floor(ledgerInputBytes / LEDGER_BYTES_PER_FUNCTION)
    if (most === 0) return '\n'
    const targetMs = Math.max(Math.min(execTimeoutMs / 4, TARGET_MS_MAX), Math.min(execTimeoutMs / 2, minRoundtimeMs))
    const words = [...this.#estimates].slice(-most).map(([number, { runs, runMs, errorMs }]) => {
      const fits = Math.max(1, Math.min(targetMs / runMs, GROWTH * runs))
      return ` ${number}:${Math.ceil(WHOLE / fits)}:${Math.min(errorMs, ERROR_MS_MAX)}`
    })
    // The first line end closes whatever somebody else has sent as the clock.
    return `\npace${words.join('')}\n`
  }

  #prune(): void {
    for (const [number, { seenMs }] of this.#estimates) {
      if (this.#estimates.size <= FUNCTIONS_MAX && performance.now() - seenMs < KEPT_MS) return
      this.#estimates.delete(number)
    }
  }
}
