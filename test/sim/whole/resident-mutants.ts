import { QUIET, type WholeMutant } from './mutant-profiles.ts'
import type { WholeProfile } from './profile.ts'

const RESIDENT: Partial<WholeProfile> = {
  ...QUIET,
  ...{ isResident: true, isHotPocket: false, inputEveryMs: 100, failShare: 0, faultMs: 3000 }
}
const VOIDING: Partial<WholeProfile> = { ...RESIDENT, n: 3, quorum: 3, flaky: 2, flakyRate: 0.3 }

function mutant(
  name: string,
  from: string,
  to: string,
  override: Partial<WholeProfile>,
  file = 'executor.ts'
): WholeMutant {
  const replacements = [{ file: `engine/replication/execution/${file}`, from, to }]
  return { name: `resident: ${name}`, replacements, expected: ['stale-memory'], override }
}

/** Missed restarts of a resident contract. All but the first miss it for one cause alone. */
export const RESIDENT_MUTANTS: WholeMutant[] = [
  mutant(
    'an agreed run vouches for the runs after it',
    'this.agreedRun = null\n    const execution',
    'const execution',
    VOIDING,
    'ledger-runs.ts'
  ),
  mutant('memory outlasts a failure', 'if (run.reason === null) this.#runs.agreedRun =', 'this.#runs.agreedRun =', {
    ...RESIDENT,
    failShare: 0.2
  }),
  mutant(
    'memory outlasts a void ledger',
    'await answers.give({ status: verdict.discarded, ledger })',
    "if (verdict.discarded === 'void') this.#runs.agreedRun = agreed.stateRoot\nawait answers.give({ status: verdict.discarded, ledger })",
    VOIDING
  ),
  mutant(
    'the retry after a differing result keeps the memory',
    'const retry = run',
    'this.#runs.agreedRun = ledger.header.result.stateRoot\nconst retry = run',
    { ...RESIDENT, flaky: 1, flakyRate: 0.3 }
  ),
  mutant(
    'memory outlasts a copied state',
    'backlog.skipTo(ledger)',
    'this.#runs.agreedRun = ledger.header.result.stateRoot\nbacklog.skipTo(ledger)',
    { ...RESIDENT, flaky: 1, flakyRate: 0.7 }
  )
]
