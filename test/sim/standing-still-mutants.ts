import type { UnitMutant } from './unit-mutants.js'

const RUNNER = 'test/unit/contract/resident.test.ts'
const READS = 'test/unit/node/first-ledger.test.ts'
const PROCESS = 'contract/resident/process.ts'
const FIRST_LEDGER = 'node/reads/first-ledger.ts'

const ROWS: [name: string, test: string, file: string, from: string, to: string][] = [
  ['a mapped file stays mapped', RUNNER, PROCESS, 'mapsStateForWriting(pid, this.isAdapter)', 'false'],
  ['a stale sandbox stays', RUNNER, PROCESS, ' && this.#contract.isStale?.() !== true', ''],
  ['/tmp fills up', RUNNER, PROCESS, 'tmpBytes > KEPT_SHARE * limits.tmpBytes', 'false'],
  ['unread frames pile up', RUNNER, PROCESS, 'this.toContract.writableLength > UNREAD_BYTES_MAX', 'false'],
  [
    'a skipped ledger lets reads in',
    READS,
    FIRST_LEDGER,
    'await findSkipped({ header, config }, config, headerOf)',
    'false'
  ],
  ['a failed ledger lets reads in', READS, FIRST_LEDGER, "status === 'ok' || status === 'state-only'", 'true']
]

/** Faults in what a resident program may keep while it stands still, and in the reads of a new program. */
export const STANDING_STILL_MUTANTS: UnitMutant[] = ROWS.map(([name, test, file, from, to]) => ({
  name: `standing still: ${name}`,
  replacements: [{ file, from, to }],
  test
}))
