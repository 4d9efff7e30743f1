import type { UnitMutant } from './unit-mutants.js'

const ORPHANS = 'test/unit/ledger/orphans.test.ts'

/** Faults in what a node trusts without the history before it. */
export const TRUST_MUTANTS: UnitMutant[] = [
  {
    name: 'trust: a milestone has more proposals than its UNL has validators',
    replacements: [{ file: 'ledger/trust.ts', from: 'header.proposals.length <= unl.length', to: 'true' }],
    test: ORPHANS
  },
  {
    name: 'trust: a base needs no ledger after it',
    replacements: [{ file: 'ledger/start-from.ts', from: 'if (next === undefined) return', to: 'if (seq > 0) return' }],
    test: ORPHANS
  },
  {
    name: 'trust: a false milestone keeps a true start out',
    replacements: [{ file: 'ledger/start-from.ts', from: 'seq >= chain.first - 1 && ', to: '' }],
    test: ORPHANS
  }
]
