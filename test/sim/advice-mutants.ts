import type { UnitMutant } from './unit-mutants.js'

const mutant = (name: string, file: string, from: string, to: string): UnitMutant => ({
  name: `advice: ${name}`,
  replacements: [{ file, from, to }],
  test: 'test/unit/adapters/advice.test.ts'
})

/** Faults in what the commands tell the author and the operator of a program. */
export const ADVICE_MUTANTS: UnitMutant[] = [
  mutant(
    'a deploy hides that another binary will run',
    'cli/deploy/changes.ts',
    ' && (await locate(from)) === (await locate(to))',
    ''
  ),
  mutant(
    'a check passes over refused requests in silence',
    'audit/check/web-notes.ts',
    'Number(status) >= 400',
    'Number(status) >= 500'
  ),
  mutant('a Node.js without memory gets no hint', 'contract/run/hints.ts', 'NO_CODE_RANGE.test(stderr)', 'false')
]
