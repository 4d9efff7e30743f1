/** Lets the test harness run a program's own copy of the library, which may lie in a bundle. */
import { EDITION } from './edition.ts'
import { type Contract, Execution, type Job } from './execution.ts'
import { Tree } from './tree.ts'

export type Parts = Omit<Contract, 'tree'>

/** Runs one ledger or read in the current folder. `instead` replaces parts of the contract for this execution. */
export type Execute = (job: Job, instead?: Partial<Parts>) => Promise<Map<string, string>>

/** The harness sets this global while it imports a contract. */
export interface HarnessGlobals {
  hpTestHarness?: (execute: Execute, parts: Parts, edition: string) => void
}

/** Returns false outside of a test. */
export function offerToHarness(parts: Parts): boolean {
  const { hpTestHarness } = globalThis as HarnessGlobals
  const execute: Execute = (job, instead) => new Execution(job, { ...parts, ...instead, tree: new Tree() }).run()
  hpTestHarness?.(execute, parts, EDITION)
  return hpTestHarness !== undefined
}
