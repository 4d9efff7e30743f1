import { QUIET, type WholeMutant } from './mutant-profiles.ts'
import type { WholeProfile } from './profile.ts'

const OWN_OUTPUTS: Partial<WholeProfile> = { ...QUIET, isHotPocket: true, ownOutputsRate: 1, inputEveryMs: 100 }
const EXECUTOR = 'engine/replication/execution/executor.ts'

/** Faults of a node whose state is agreed while its outputs are not. */
export const OUTPUT_MUTANTS: WholeMutant[] = [
  {
    name: 'separate outputs: dropped outputs are sent',
    replacements: [
      {
        file: EXECUTOR,
        from: "{ status: 'state-only', ledger, stateRoot }",
        to: "{ status: 'ok', ledger, outputs, stateRoot }"
      }
    ],
    expected: ['false-output'],
    override: OWN_OUTPUTS
  },
  {
    name: 'separate outputs: outvoted outputs are sent',
    replacements: [
      { file: EXECUTOR, from: 'if (!isSame(result, agreed)) return fastForward', to: 'if (false) return fastForward' }
    ],
    expected: ['false-output', 'outputs'],
    override: OWN_OUTPUTS
  },
  {
    name: 'separate outputs: users are told that their inputs had no effect',
    replacements: [
      {
        file: 'engine/replication/execution/answers.ts',
        from: "? 'ok' : settlement.status",
        to: "? 'void' : settlement.status"
      }
    ],
    expected: ['false-notice'],
    override: OWN_OUTPUTS
  }
]
