import type { UnitMutant } from './unit-mutants.js'

const CERTAINTY = 'consensus/certainty.ts'

const ROWS: [name: string, file: string, from: string, to: string][] = [
  ['strict in every network', CERTAINTY, ': liveFaults(n, q)', ': safeFaults(n, q)'],
  ['early where all validators are needed', CERTAINTY, ' || q === n', ''],
  ['an update ends the strict ones', CERTAINTY, 'isUpdate && !isNew', 'false'],
  ['a new network gets the strict ones', CERTAINTY, 'isUpdate && !isNew', 'isUpdate'],
  ['early beside older releases', 'model/config-numbers.ts', 'WIRE.strictAnswers ? 1', 'WIRE.strictAnswers ? 0']
]

/** Faults in choosing how many liars an early answer bears. */
export const CERTAINTY_MUTANTS: UnitMutant[] = ROWS.map(([name, file, from, to]) => ({
  name: `answers: ${name}`,
  replacements: [{ file, from, to }],
  test: 'test/unit/consensus/certainty.test.ts'
}))
