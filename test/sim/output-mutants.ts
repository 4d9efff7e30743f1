import type { UnitMutant } from './unit-mutants.js'

function mutant(name: string, file: string, from: string, to: string, test: string): UnitMutant {
  return { name: `separate outputs: ${name}`, replacements: [{ file, from, to }], test: `test/unit/${test}.test.ts` }
}

const RULE = ['consensus/close-ledger.ts', 'consensus/separate-outputs'] as const
const rule = (name: string, from: string, to: string) => mutant(name, RULE[0], from, to, RULE[1])

/** Faults in where a state counts without its outputs, and in what follows from that. */
export const OUTPUT_UNIT_MUTANTS: UnitMutant[] = [
  rule('also under fdlist', "config.interface === 'hotpocket' && wireOf", 'wireOf'),
  rule('also on an older wire', ' && wireOf(config) >= WIRE.separateOutputs', ''),
  rule('failed executions count for a state', "results.filter(({ status }) => status === 'ok')", 'results'),
  mutant(
    'any ledger may drop them',
    'ledger/check.ts',
    'if (!separatesOutputs(config))',
    'if (false)',
    'ledger/state-only'
  ),
  mutant(
    'a node discards its agreed state',
    'node/execution/run.ts',
    "config?.interface === 'hotpocket' &&",
    'false &&',
    'node/executor'
  ),
  mutant(
    'a node keeps a state that is not agreed',
    'node/execution/run.ts',
    "own.status === 'ok' && own.stateRoot === agreed.stateRoot",
    "own.status === 'ok'",
    'node/executor'
  ),
  mutant(
    'an unrepeatable state is lost with its outputs at a restart',
    'node/execution/resume.ts',
    ' && !(await needsNoOutputs(ledgers, seq, run.result))',
    '',
    'node/execution-records'
  )
]
