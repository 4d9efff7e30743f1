/**
 * Chooses how a ledger's end waits for late writes. late-writes.ts gathers the facts and carries the plan out.
 *
 * Invariant: every plan waits for at least `knownMs`, so no earlier request can make a wait shorter than the options ask for.
 */

/** The state is searched for a save this often. */
export const POLL_MS = 50
/** Timers count that end this much beyond the wait. The border lies far from the round lengths that programs choose. */
const MARGIN_MS = 370

/** What the requests of a ledger have left behind. It only moves down this list. */
export type LedgerState =
  /** The server has not responded yet. */
  | 'idle'
  /** No response is known to lack its save. */
  | 'answered'
  /** A request has succeeded without writing data. */
  | 'unsaved'

export interface WaitFacts {
  ledger: LedgerState
  /** The option `linger`, if it is set. */
  lingerMs: number | undefined
  overtimeMs: number
  learnedMs: number
  /** Earlier late writes call for a new learned wait (learned-wait.ts). */
  isMeasurementDue: boolean
}

/** Unlike a wait of 0 ms, `none` does not run the timers that are due. */
export type FixedWait = { kind: 'none' } | { kind: 'fixed'; knownMs: number }

/** Measures the saves that come after `knownMs`, and then waits for what is left of `leastMs`. */
export interface Measurement {
  kind: 'measure'
  knownMs: number
  leastMs: number
}

/** Waits for `leastMs`, and then up to `mostMs` until a save has come and ended. One after `knownMs` is overdue. */
export interface Watch {
  kind: 'watch'
  knownMs: number
  firstStepMs: number
  leastMs: number
  mostMs: number
  /** If the server has no timer within this time, `withoutTimer` replaces the plan. */
  horizonMs: number
  withoutTimer: FixedWait
}

export type WaitPlan = FixedWait | Measurement | Watch

export function planWait({ ledger, lingerMs, overtimeMs, learnedMs, isMeasurementDue }: WaitFacts): WaitPlan {
  const knownMs = Math.max(lingerMs ?? 0, learnedMs)
  const mostMs = Math.max(knownMs, (lingerMs ?? 0) + overtimeMs)
  if (isMeasurementDue) return { kind: 'measure', knownMs, leastMs: ledger === 'unsaved' ? mostMs : 0 }
  const fixed: FixedWait = lingerMs === undefined && knownMs === 0 ? { kind: 'none' } : { kind: 'fixed', knownMs }
  if (ledger !== 'unsaved') return fixed
  return {
    kind: 'watch',
    knownMs,
    firstStepMs: lingerMs ?? POLL_MS,
    // Without `linger`, nothing says that the first save is also the last.
    leastMs: lingerMs === undefined ? mostMs : knownMs,
    mostMs,
    horizonMs: mostMs + MARGIN_MS,
    withoutTimer: fixed
  }
}
