import { COLLECT_MUTANTS } from './collect-mutants.ts'
import type { Replacement } from './replacements.ts'
import { PROGRESS_MUTANTS } from './scenes/mutants.ts'
import { TRUST_MUTANTS } from './trust-mutants.ts'

/** A deliberate fault outside of the consensus core, with the test file that must fail because of it. */
export interface UnitMutant {
  name: string
  /** Files are relative to src. */
  replacements: Replacement[]
  /** File of tests, relative to the repository. */
  test: string
}

export const UNIT_MUTANTS: UnitMutant[] = [...PROGRESS_MUTANTS, ...TRUST_MUTANTS, ...COLLECT_MUTANTS]
