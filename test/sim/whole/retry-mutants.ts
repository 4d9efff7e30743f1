import { WIRE } from '../../../src/base/model/wire.ts'
import { QUIET, type WholeMutant } from './mutant-profiles.ts'
import type { WholeProfile } from './profile.ts'

/** Several inputs share each ledger, and one in four is bad. */
const BAD: Partial<WholeProfile> = {
  ...QUIET,
  ...{ firstWire: WIRE.newest, deployEveryMs: 0, realSignatures: false, batchEveryMs: 0, bigShare: 0, failShare: 0 },
  ...{ badShare: 0.25, budgetMs: 150, users: 3, inputEveryMs: 40, faultMs: 1500 }
}
export const BAD_BATCHES: Partial<WholeProfile> = { ...BAD, inputEveryMs: 200, batchEveryMs: 60 }
/** One batch can take more time than a ledger has, or need more stops than a group holds. */
export const LONG_BATCHES: Partial<WholeProfile> = {
  ...BAD_BATCHES,
  ...{ batchRequests: 14, batchEveryMs: 200, badShare: 0.8, badKinds: ['slow', 'slow', 'fail'] },
  // Nine slow requests then exceed `exectimeout`.
  budgetMs: 2000
}
export const SLANDERING: Partial<WholeProfile> = { ...BAD, byzantine: 1 }
/** Every validator's report is needed, and nodes end between an execution and their word about it. */
export const RESTARTING: Partial<WholeProfile> = {
  ...BAD,
  ...{ n: 2, quorum: 2, badKinds: ['noisy'], crashOnIoRate: 0.02, downMs: 10, faultMs: 3000 }
}

function mutant(
  name: string,
  [file, from, to]: [string, string, string],
  expected: WholeMutant['expected'],
  override: Partial<WholeProfile>
): WholeMutant {
  return { name: `bad requests: ${name}`, replacements: [{ file, from, to }], expected, override }
}

/** Faults in running inputs again, and in what users hear of it. */
export const RETRY_MUTANTS: WholeMutant[] = [
  mutant(
    'users hear of an execution that is repeated',
    ['engine/replication/execution/verdict.ts', 'if (retry?.repeats) return', 'if (false) return'],
    ['false-notice'],
    BAD
  ),
  mutant(
    'a stored ledger that was repeated passes for the outcome',
    ['engine/replication/execution/fast-forward.ts', 'if (retry?.repeats) return', 'if (false) return'],
    ['false-notice'],
    { ...BAD_BATCHES, crashEveryMs: 500, downMs: 10 }
  ),
  mutant(
    'a restart forgets the report',
    [
      'storage/ledger/execution-record.ts',
      'result !== null && statusIndex === WITH_REPORT) result.report =',
      'statusIndex === WITH_REPORT) void'
    ],
    ['retry'],
    RESTARTING
  ),
  mutant(
    'one liar stops a request',
    [
      'consensus/retries.ts',
      'countReports(findings, matches) >= findings.needed',
      'countReports(findings, matches) >= 1'
    ],
    ['retry'],
    SLANDERING
  )
]
