import type { UnitMutant } from './unit-mutants.js'

const API = 'test/unit/console-api.test.ts'
const JSON_OUTPUT = 'test/unit/cli/json-controls.test.ts'

const mutant = (name: string, test: string, file: string, from: string, to: string): UnitMutant => ({
  name,
  replacements: [{ file, from, to }],
  test
})

/** Faults in what operators are offered and shown. */
export const CONSOLE_MUTANTS: UnitMutant[] = [
  mutant('the console accepts force', API, 'console/operations.ts', 'v.optional(v.never(', 'v.optional(v.boolean('),
  mutant(
    'the console deploys',
    API,
    'console/operations.ts',
    '[...VALIDATOR_APPROVALS, ',
    "[...VALIDATOR_APPROVALS, v.object({ kind: v.literal('program') }), "
  ),
  mutant('the console ignores Origin', API, 'console/origin.ts', 'if (origin === undefined) return', 'return'),
  mutant('the console refuses its proxy', API, 'console/origin.ts', "if (site === 'same-origin') return false", ''),
  mutant('printed JSON keeps C1 controls', JSON_OUTPUT, 'base/printable-json.ts', '\\x7f-\\x9f', '\\x7f'),
  mutant(
    'printed JSON logs are not escaped',
    JSON_OUTPUT,
    'cli/terminal/log.ts',
    '{ streamWrite: printableJson }',
    '{}'
  )
]
