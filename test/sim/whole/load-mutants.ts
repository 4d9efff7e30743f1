import type { Replacement } from '../replacements.ts'
import type { WholeMutant } from './mutant-profiles.ts'

const MARKS = 'contract/run/marks.ts'
const LAST_CHECK = '    if (!isRunning || this.#requestMs < this.#budgetMs) return null'

/** Release 0.4 ended an execution as `full` once its requests had taken two budgets together. */
const TWO_BUDGETS: Replacement[] = [
  {
    file: MARKS,
    from: LAST_CHECK,
    to: `if (!isSame && mark.kind === KINDS.request && !this.#execution.isUntimed && this.#totalMs >= 2 * this.#budgetMs) {
      this.isFull = true
      return 'the requests took longer than two budgets together'
    }\n${LAST_CHECK}`
  },
  { file: MARKS, from: "return failure === 'limit' && isLate ? 'full'", to: "return this.isFull ? 'full'" }
]
const NO_CAP: Replacement = {
  file: 'engine/mempool/ledger-time.ts',
  from: 'if (this.#costs.isEmpty && this.#own.isNegligible && room.any === Number.POSITIVE_INFINITY) return',
  to: 'return'
}
const NO_SHEDDING: Replacement = {
  file: 'engine/mempool/load-shedder.ts',
  from: 'const hasRoom = leftMs >= 1',
  to: 'const hasRoom = true'
}

/** Faults that let honest load do harm. */
export const LOAD_MUTANTS: WholeMutant[] = [
  {
    name: 'load: ledgers take all that waits, and end at two budgets, as in release 0.4',
    replacements: [...TWO_BUDGETS, NO_CAP, NO_SHEDDING],
    expected: ['backlog'],
    override: {
      n: 4,
      load: { scene: 'burst', entrance: 'validators', requestMs: 200, utilization: 0.75, burstMs: 8000 }
    }
  },
  {
    name: 'load: an overload is queued',
    replacements: [NO_SHEDDING],
    expected: ['backlog'],
    override: { n: 4, load: { scene: 'overload', requestMs: 500 } }
  },
  {
    name: 'load: the quickest of three executions decides what is refused',
    replacements: [
      {
        file: 'base/util/rates/cost-book.ts',
        from: 'Math.max(lowestMs, meanMs)',
        to: 'lowestMs'
      }
    ],
    expected: ['backlog'],
    override: { n: 4, load: { scene: 'overload', entrance: 'validators', requestMs: 200, spread: 0.9, keys: 4096 } }
  },
  {
    name: 'load: a halt uses up the deadline of a group',
    replacements: [{ file: 'consensus/retries.ts', from: 'wire < WIRE.patientGroups ? 1 : PATIENCE_FACTOR', to: '1' }],
    expected: ['honest-failure'],
    override: { n: 4, load: { scene: 'halt', entrance: 'validator', haltMs: 70_000 } }
  },
  {
    name: 'load: nobody throttles for a validator that returns',
    replacements: [{ file: 'engine/replication/flow-control.ts', from: 'factor: 2 / 5', to: 'factor: 0' }],
    expected: ['stays-behind'],
    override: { n: 4, delayMs: 2, load: { scene: 'return', requestMs: 200, utilization: 1.5 } }
  },
  {
    name: 'load: a validator that returns postpones consensus messages for ever',
    replacements: [
      {
        file: 'engine/replication/driver/postponed-gossip.ts',
        from: 'if (isReplaying() && performance.now() < closedMs() + STALL_MS) return true',
        to: 'if (isReplaying() || this.#timer !== undefined) return true'
      }
    ],
    expected: ['throughput'],
    override: { n: 4, load: { scene: 'return', requestMs: 200, utilization: 0.5, failsAfterMs: 0 } }
  },
  {
    name: 'load: the lag is guessed from the count of ledgers',
    replacements: [
      {
        file: 'engine/replication/execution/backlog.ts',
        from: 'if (!this.isBehind) return null',
        to: 'if (this.size * 20 <= 500) return null'
      }
    ],
    expected: ['hidden-lag'],
    override: { n: 4, load: { scene: 'return', requestMs: 200, utilization: 1.5 } }
  }
]
