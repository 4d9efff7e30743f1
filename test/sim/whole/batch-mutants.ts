import { WIRE } from '../../../src/base/model/wire.ts'
import { AWAY, QUIET, type WholeMutant } from './mutant-profiles.ts'
import type { WholeProfile } from './profile.ts'

const SENDING: Partial<WholeProfile> = { ...QUIET, isHotPocket: false, batchEveryMs: 50, faultMs: 3000 }
export const LYING: Partial<WholeProfile> = { ...SENDING, byzantine: 1 }
export const RIVALS: Partial<WholeProfile> = { ...LYING, hasRivals: true, firstWire: WIRE.newest }
/** One node is needed for each ledger, and loses its records again and again. */
export const FORGETTING: Partial<WholeProfile> = {
  ...SENDING,
  ...{ n: 2, quorum: 2, crashEveryMs: 500, allShare: 0, downMs: 300, takenLossRate: 1 }
}
/** Nodes come back when their next ledger is pruned, and learn of the batches in it from their peers. */
const SKIPPING: Partial<WholeProfile> = { ...AWAY, isHotPocket: false, batchEveryMs: 500 }

const RULES = 'consensus/request-batches.ts'
const LOG = 'consensus/dedup-log.ts'
const INTAKE = 'engine/replication/inputs/batch-intake.ts'

function mutant(
  name: string,
  [file, from, to]: [string, string, string],
  expected: WholeMutant['expected'],
  override: Partial<WholeProfile>
): WholeMutant {
  return { name: `batches: ${name}`, replacements: [{ file, from, to }], expected, override }
}

/** Faults in taking each batch of signed requests exactly once. */
export const BATCH_MUTANTS: WholeMutant[] = [
  mutant(
    'a failed ledger passes for a void one',
    ['users/requests/service/ledger-results.ts', "'failed', reason: settlement", "'void', reason: settlement"],
    ['batch'],
    SENDING
  ),
  mutant(
    'a taken batch is taken again',
    [RULES, "findTaken(taken, id) === undefined ? null : 'taken'", 'null'],
    ['input-twice'],
    LYING
  ),
  mutant('one ledger takes two with a claim', [RULES, '!logged.has(loggedIdOf(input))', 'true'], ['batch'], RIVALS),
  mutant('the log forgets claims', [LOG, 'batch.claim ?? id', 'id'], ['batch'], RIVALS),
  mutant('an expired batch is taken', [RULES, 'batch.expiryMs < timeMs', 'false'], ['batch'], LYING),
  mutant(
    'a batch may live for any time',
    [RULES, 'batch.expiryMs > timeMs + REQUEST_BATCH.lifeMs', 'false'],
    ['batch'],
    LYING
  ),
  mutant('they run as they came', [RULES, 'batches.sort(compareBatches)', 'batches'], ['batch'], LYING),
  mutant(
    'a record expires with its own batches, before older records',
    [LOG, 'let untilMs = before?.untilMs ?? 0', 'let untilMs = 0'],
    ['input-twice', 'batch', 'no-progress'],
    FORGETTING
  ),
  mutant(
    'a node that lacks records takes its log for whole',
    [LOG, '(findMissing(log)?.untilMs ?? -1) < expiryMs', 'true'],
    ['input-twice', 'batch', 'no-progress'],
    FORGETTING
  ),
  mutant(
    'records are not stored with their ledgers',
    ['storage/ledger/writing.ts', 'if (taken !== null) ops.push', 'if (false) ops.push'],
    ['batch'],
    { ...SENDING, n: 1, quorum: 1, roundtimeMs: 1000, crashEveryMs: 500, downMs: 10 }
  ),
  mutant(
    'a node that has skipped ledgers fetches no records',
    ['engine/replication/history/dedup-log-keeper.ts', 'if (knowsLiveBatches(driver.tip)) return\n', 'return\n'],
    ['batch'],
    SKIPPING
  ),
  mutant(
    'a node that lacks records says that a batch never ran',
    [INTAKE, '!coversExpiry(taken, expiryMs)', 'false'],
    ['batch'],
    FORGETTING
  ),
  mutant(
    'a node says by its own clock that a batch never ran',
    [INTAKE, 'if (expiryMs <= timeMs) ', 'if (expiryMs <= this.nowMs) '],
    ['batch'],
    { ...SENDING, skewMs: 2000 }
  ),
  mutant(
    'they are taken before all validators can read them',
    [INTAKE, 'if (isBeingUpgraded())', 'if (false)'],
    ['wire'],
    { ...SENDING, firstWire: 5 }
  )
]
